package load

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"
)

// Request is an HTTP request that can be sent several times.
type Request struct {
	Method, URL, Body string // the method "" means GET
	Header            http.Header
}

// Result is the result of a request.
type Result struct {
	Start, End time.Time
	Status     int // 0 if there was no response
	Header     http.Header
	Body       string // without surrounding white space
	Err        error  // a StatusError for a complete response with a status other than 200
}

// StatusError is a status other than 200.
type StatusError int

func (e StatusError) Error() string { return fmt.Sprint("status ", int(e)) }

// Send sends the request and reads the whole response.
func (r Request) Send(ctx context.Context, client *http.Client) Result {
	result := Result{Start: time.Now()}
	result.Err = r.send(ctx, client, &result)
	result.End = time.Now()
	return result
}

// send stores the status, header and body of the response in result.
func (r Request) send(ctx context.Context, client *http.Client, result *Result) error {
	req, err := http.NewRequestWithContext(ctx, r.Method, r.URL, strings.NewReader(r.Body))
	if err != nil {
		return err
	}
	maps.Copy(req.Header, r.Header)
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	result.Status = resp.StatusCode
	result.Header = resp.Header
	result.Body = strings.TrimSpace(string(body))
	if err == nil && resp.StatusCode != http.StatusOK {
		return StatusError(resp.StatusCode)
	}
	return err
}
