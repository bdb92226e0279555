package main

import (
	"bufio"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	cacheScheme = "memcache://"
	cacheKeys   = 61 // odd, so that each of two proxies reads what the other has written
)

// cache is a client of memcached that knows what it has stored. The values of a key only grow.
type cache struct {
	turn atomic.Int64
	keys [cacheKeys]struct {
		sync.Mutex
		sent, confirmed int
	}
}

// overwrite reads the next key, compares its value, and stores a new one. A missing key is no error.
func (c *cache) overwrite(target string, start time.Time) result {
	n := c.turn.Add(1) % cacheKeys
	key := &c.keys[n]
	key.Lock()
	defer key.Unlock()
	key.sent++
	r := result{URL: target, Method: "set", Start: start, Key: fmt.Sprint(n, "-key")}
	old, err := swap(strings.TrimPrefix(target, cacheScheme), r.Key, key.sent)
	r.End = time.Now()
	r.Stale = old > 0 && old < key.confirmed
	if err != nil {
		r.Error = r.Key + ": " + err.Error()
	} else {
		key.confirmed = key.sent
	}
	return r
}

// swap stores a value in memcached, and returns the one before it, or 0.
func swap(address, key string, value int) (old int, err error) {
	conn, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout))

	fmt.Fprintf(conn, "get %[1]s\r\nset %[1]s 0 0 9\r\n%09d\r\n", key, value)

	// The replies are "VALUE ..." and the old value if the key exists, then "END", then "STORED".
	in := bufio.NewReader(conn)
	for {
		line, err := in.ReadString('\n')
		line = strings.TrimSpace(line)
		switch {
		case err != nil || line == "STORED":
			return old, err
		case line == "END" || strings.HasPrefix(line, "VALUE "+key+" "):
			continue
		}
		n, err := strconv.Atoi(line)
		if err != nil {
			return old, fmt.Errorf("the answer is %q", line)
		}
		old = n
	}
}
