import java.io.IOException;
import java.io.OutputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.time.Instant;

/** Does what "calls http URL" does, with HttpClient. */
public class Client {
    public static void main(String[] args) throws InterruptedException {
        new Thread(Client::exitAtEndOfInput).start();
        var client = HttpClient.newHttpClient();
        var request = HttpRequest.newBuilder(URI.create(args[0])).timeout(Duration.ofSeconds(2)).build();
        while (true) {
            var start = Instant.now();
            var server = "";
            var error = "";
            try {
                var response = client.send(request, HttpResponse.BodyHandlers.ofString());
                if (response.statusCode() == 200) {
                    server = response.body();
                } else {
                    error = "status " + response.statusCode();
                }
            } catch (IOException e) {
                error = e.getClass().getName();
            }
            System.out.printf("{\"URL\": \"%s\", \"Start\": \"%s\", \"End\": \"%s\", \"Server\": \"%s\", \"Error\": \"%s\"}%n",
                args[0], start, Instant.now(), server, error);
            Thread.sleep(500);
        }
    }

    static void exitAtEndOfInput() {
        try {
            System.in.transferTo(OutputStream.nullOutputStream());
        } catch (IOException e) {
            e.printStackTrace();
        }
        System.exit(0);
    }
}
