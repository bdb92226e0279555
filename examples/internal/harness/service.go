package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
)

// Service is a web server. Its address is known before it listens.
type Service struct {
	Name string
	Addr string // host:port
	http *http.Server
}

// NewService returns a web server on a free loopback port. Without a handler it uses Web.
func NewService(name string, handler http.Handler) (*Service, error) {
	addr, err := loopback.FreeAddr(Loopback(1))
	if handler == nil {
		handler = Web(name)
	}
	return &Service{
		Name: name,
		Addr: addr,
		http: &http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second},
	}, err
}

// Open starts the server.
func (s *Service) Open() error {
	l, err := net.Listen("tcp", s.Addr)
	if err != nil {
		return fmt.Errorf("web server %s: %w", s.Name, err)
	}
	go func() { _ = s.http.Serve(l) }() // until stopped
	return nil
}

// Stop stops the server after it has completed all requests.
func (s *Service) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, WaitLimit)
	defer cancel()
	return s.http.Shutdown(ctx)
}

// Kill stops the server and closes all connections.
func (s *Service) Kill() { _ = s.http.Close() }

// Tag returns the flag with which an agent publishes the server as an instance of a service.
func (s *Service) Tag(service string) string {
	return fmt.Sprintf("-tag=svc:%s=%d", service, Port(s.Addr))
}

// Unpack copies files to the stage's directory and replaces text in them, such as fixed addresses with free ones. If
// no file contains a text, it returns an error.
func (s *Stage) Unpack(files fs.FS, replace map[string]string) error {
	missing := map[string]bool{} // the texts that no file has contained so far
	var pairs []string
	for from, to := range replace {
		missing[from] = true
		pairs = append(pairs, from, to)
	}
	replacer := strings.NewReplacer(pairs...)

	err := fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}
		for from := range missing {
			if strings.Contains(string(text), from) {
				delete(missing, from)
			}
		}
		_, err = s.Write(name, replacer.Replace(string(text)))
		return err
	})
	if err != nil {
		return err
	}

	// Report any one of the missing texts.
	for from := range missing {
		return fmt.Errorf("unpack: no file has %s", from)
	}
	return nil
}

// InSync waits until the gossip-lbsync with this configuration reports that all targets are in sync.
func (s *Stage) InSync(ctx context.Context, config string, required ...*Process) error {
	ctx, cancel := context.WithTimeout(ctx, WaitLimit)
	defer cancel()
	return Eventually(ctx, func() error {
		r, err := s.Run(ctx, nil, "gossip-lbsync", "status", "-format=json", "-config", config)
		if err != nil {
			return err
		}

		var status struct {
			Running bool `json:"running"`
			Targets []struct {
				State string `json:"state"`
			} `json:"targets"`
		}
		if err := json.Unmarshal([]byte(r.Stdout), &status); err != nil || !status.Running {
			return fmt.Errorf("gossip-lbsync does not run yet: %w: %s", err, r.Stderr)
		}
		for _, t := range status.Targets {
			if t.State != "in sync" {
				return fmt.Errorf("not in sync yet: %s", r.Stdout)
			}
		}
		return nil
	}, required...)
}
