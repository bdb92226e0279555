//go:build linux

package bench

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// etcdCluster is three etcd servers. Writes use their JSON gateway.
type etcdCluster struct {
	urls     []string
	servers  []*exec.Cmd
	seen     chan seenKey
	watching sync.WaitGroup
	cancel   context.CancelFunc
}

// startEtcd starts three servers of the program at path, and waits until they accept writes. They
// have their data below dir, and the addresses 127.subnet.0.1 to 127.subnet.0.3.
func startEtcd(ctx context.Context, path, dir string, subnet int) (*etcdCluster, error) {
	e := &etcdCluster{seen: make(chan seenKey, 1000), cancel: func() {}}
	var peers []string
	for i := range 3 {
		e.urls = append(e.urls, fmt.Sprintf("http://127.%d.0.%d:2379", subnet, i+1))
		peers = append(peers, fmt.Sprintf("e%d=http://127.%d.0.%d:2380", i, subnet, i+1))
	}

	data, err := os.MkdirTemp(dir, "etcd")
	if err != nil {
		return nil, err
	}
	for i, url := range e.urls {
		_, peer, _ := strings.Cut(peers[i], "=")
		cmd := exec.Command(path, //nolint:gosec // the program that the user named
			"--name", fmt.Sprint("e", i),
			"--data-dir", filepath.Join(data, fmt.Sprint(i)),
			"--logger", "zap",
			"--log-level", "error",
			"--listen-client-urls", url,
			"--advertise-client-urls", url,
			"--listen-peer-urls", peer,
			"--initial-advertise-peer-urls", peer,
			"--initial-cluster", strings.Join(peers, ","),
		)
		cmd.Stderr = os.Stderr
		if err := cmd.Start(); err != nil {
			e.stop()
			return nil, err
		}
		e.servers = append(e.servers, cmd)
	}

	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if err = e.put(ctx, 0, "start", nil); err == nil {
			return e, nil
		}
		if time.Since(began) > stepTimeout || ctx.Err() != nil {
			e.stop()
			return nil, fmt.Errorf("etcd does not accept writes: %w", err)
		}
	}
}

func (e *etcdCluster) stop() {
	e.cancel()
	for _, s := range e.servers {
		_ = s.Process.Kill()
		_ = s.Wait() // fails after a kill
	}
	e.watching.Wait()
}

func (e *etcdCluster) post(ctx context.Context, server int, path string, body any) (*http.Response, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.urls[server%len(e.urls)]+path, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err == nil && resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close()
		err = fmt.Errorf("%s: %s", path, resp.Status)
	}
	return resp, err
}

func (e *etcdCluster) put(ctx context.Context, server int, key string, value []byte) error {
	resp, err := e.post(ctx, server, "/v3/kv/put", map[string][]byte{"key": []byte(key), "value": value})
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	return err
}

// watch starts watchers of a prefix, which send the keys that they receive to e.seen. Each is a
// process of the etcdctl at path, as if it ran on its own host.
func (e *etcdCluster) watch(ctx context.Context, path string, watchers int, prefix string) error {
	ctx, e.cancel = context.WithCancel(ctx)
	for i := range watchers {
		args := []string{"--endpoints", e.urls[i%len(e.urls)], "watch", "--prefix", prefix}
		cmd := exec.CommandContext(ctx, path, args...) //nolint:gosec // the program that the user named
		cmd.Env = append(os.Environ(), "ETCDCTL_API=3")
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			return fmt.Errorf("watch etcd: %w", err)
		}

		e.watching.Go(func() {
			for lines := bufio.NewScanner(out); lines.Scan(); {
				if !strings.HasPrefix(lines.Text(), prefix) {
					continue // the type of the event, or the value
				}
				select {
				case e.seen <- seenKey{lines.Text(), time.Now()}:
				case <-ctx.Done():
				}
			}
			_ = cmd.Wait() // fails after a kill
		})
	}
	return nil
}
