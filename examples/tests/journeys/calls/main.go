// Command calls is the servers and the Go clients of TestCalls. The clients have default settings. It
// is not part of a release.
//
//	calls serve-http          answer on port 8080, and log each request
//	calls serve-grpc ADDRESS  answer gRPC's health service
//	calls http URL            send requests until standard input ends, and print each result as JSON
//	calls grpc ADDRESS        the same with unary calls
//	calls stream ADDRESS      succeed if a stream delivers a message after three idle minutes
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
)

const (
	timeout = 2 * time.Second
	pause   = 500 * time.Millisecond // between an answer and the next request
	idle    = 3 * time.Minute        // of a stream
	longest = 30 * time.Minute       // of a client
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}

	switch {
	case len(args) == 1 && args[0] == "serve-http":
		return http.ListenAndServe(":8080", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			log.Println(r.Method, r.URL)
			fmt.Fprint(w, host)
		}))
	case len(args) == 2 && args[0] == "serve-grpc":
		listener, err := net.Listen("tcp", args[1])
		if err != nil {
			return err
		}
		server := grpc.NewServer()
		health.RegisterHealthServer(server, healthServer{host: host})
		return server.Serve(listener)
	case len(args) == 2 && args[0] == "http":
		return repeat(args[1], func(ctx context.Context) (string, error) { return get(ctx, args[1]) })
	case len(args) == 2 && (args[0] == "grpc" || args[0] == "stream"):
		conn, err := grpc.NewClient(args[1], grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		defer conn.Close()
		client := health.NewHealthClient(conn)
		if args[0] == "stream" {
			return watch(client)
		}
		return repeat(args[1], func(ctx context.Context) (string, error) { return check(ctx, client) })
	}
	return errors.New("usage: calls serve-http | serve-grpc ADDRESS | http URL | grpc ADDRESS | stream ADDRESS")
}

type healthServer struct {
	health.UnimplementedHealthServer
	host string
}

var serving = &health.HealthCheckResponse{Status: health.HealthCheckResponse_SERVING}

func (s healthServer) Check(ctx context.Context, _ *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	return serving, grpc.SetHeader(ctx, metadata.Pairs("server-name", s.host))
}

// Watch sends one message at once, and one after the idle time.
func (s healthServer) Watch(_ *health.HealthCheckRequest, stream health.Health_WatchServer) error {
	if err := stream.Send(serving); err != nil {
		return err
	}
	select {
	case <-time.After(idle):
		return stream.Send(serving)
	case <-stream.Context().Done():
		return stream.Context().Err()
	}
}

func get(ctx context.Context, url string) (server string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", errors.New(resp.Status)
	}
	return string(body), err
}

func check(ctx context.Context, client health.HealthClient) (server string, err error) {
	var header metadata.MD
	_, err = client.Check(ctx, &health.HealthCheckRequest{}, grpc.Header(&header))
	return strings.Join(header.Get("server-name"), ","), err
}

func watch(client health.HealthClient) error {
	ctx, cancel := context.WithTimeout(context.Background(), idle+time.Minute)
	defer cancel()
	stream, err := client.Watch(ctx, &health.HealthCheckRequest{})
	if err != nil {
		return err
	}
	for range 2 {
		if _, err := stream.Recv(); err != nil {
			return err
		}
	}
	return nil
}

// repeat makes one call after the other until standard input ends, and prints the results in the
// format of "traffic load".
func repeat(target string, call func(context.Context) (server string, err error)) error {
	running, stop := context.WithTimeout(context.Background(), longest)
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()

	out := json.NewEncoder(os.Stdout)
	for running.Err() == nil {
		result := map[string]any{"URL": target, "Start": time.Now()}
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		server, err := call(ctx)
		cancel()
		result["End"] = time.Now()
		result["Server"] = server
		if err != nil {
			result["Error"] = err.Error()
		}
		if err := out.Encode(result); err != nil {
			return err
		}
		time.Sleep(pause)
	}
	return nil
}
