package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"
)

// keys is the number of keys in each pool.
const keys = 1000

// ask sends a command for each key over one connection, and returns how many lines of the replies
// equal want. A reply ends with a line that begins with one of endPrefixes.
func ask(addr string, command func(key string) string, want string, endPrefixes ...string) (int, error) {
	conn, err := net.DialTimeout("tcp", addr, 5*time.Second)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return 0, err
	}

	lines := bufio.NewScanner(conn)
	matches := 0
	for i := range keys {
		if _, err := io.WriteString(conn, command(fmt.Sprintf("key-%d", i))); err != nil {
			return 0, err
		}
		for {
			if !lines.Scan() {
				return 0, fmt.Errorf("%s closed the connection: %w", addr, lines.Err())
			}
			line := lines.Text()
			if line == want {
				matches++
			}
			if slices.ContainsFunc(endPrefixes, func(prefix string) bool { return strings.HasPrefix(line, prefix) }) {
				break
			}
		}
	}
	return matches, nil
}

// fillCache stores all keys in memcached.
func fillCache(addr string) error {
	set := func(key string) string { return "set " + key + " 0 0 1\r\nx\r\n" }
	n, err := ask(addr, set, "STORED", "STORED", "SERVER_ERROR")
	if err == nil && n != keys {
		err = fmt.Errorf("%d of %d keys were stored in memcached", n, keys)
	}
	return err
}

// cached counts the keys that are found in memcached.
func cached(addr string) (int, error) {
	return ask(addr, func(key string) string { return "get " + key + "\r\n" }, "x", "END", "SERVER_ERROR")
}

// fillStore stores all keys in redis.
func fillStore(addr string) error {
	n, err := ask(addr, func(key string) string {
		return fmt.Sprintf("*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$1\r\nx\r\n", len(key), key)
	}, "+OK", "+OK", "-")
	if err == nil && n != keys {
		err = fmt.Errorf("%d of %d keys were stored in redis", n, keys)
	}
	return err
}

// checkPort returns an error unless an address accepts connections.
func checkPort(addr string) error {
	conn, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}
