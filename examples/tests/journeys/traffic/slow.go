package main

import (
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"time"
)

// hold is how long a long poll or a WebSocket waits for its message. It is longer than a deploy's watch.
const hold = 15 * time.Second

var upgrade = http.Header{
	"Connection":            {"Upgrade"},
	"Upgrade":               {"websocket"},
	"Sec-WebSocket-Version": {"13"},
	"Sec-WebSocket-Key":     {"AAAAAAAAAAAAAAAAAAAAAA=="},
}

// frameHeader is the number of bytes before a short message of a server.
const frameHeader = 2

// awaitMessage reads empty frames of a WebSocket's client, until one is no ping. Two frames can arrive
// in one packet.
func awaitMessage(conn io.Reader) error {
	const ping, maskSize = 0x89, 4
	frame := make([]byte, frameHeader+maskSize)
	for {
		if _, err := io.ReadFull(conn, frame); err != nil || frame[0] != ping {
			return err
		}
	}
}

// serveWebSocket sends one short message, and closes the connection (RFC 6455). With "?reply", it first
// waits for a message of the client.
func serveWebSocket(w http.ResponseWriter, r *http.Request, message []byte) {
	sum := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	w.Header().Set("Sec-WebSocket-Accept", base64.StdEncoding.EncodeToString(sum[:]))
	w.Header().Set("Connection", "Upgrade")
	w.Header().Set("Upgrade", "websocket")
	w.WriteHeader(http.StatusSwitchingProtocols)

	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(err)
	}
	defer conn.Close()

	if r.URL.RawQuery != "reply" {
		time.Sleep(hold)
	} else if err := awaitMessage(conn); err != nil {
		return
	}
	fmt.Fprintf(conn, "\x81%c%s", len(message), message) // one text frame: its type, length and data
}
