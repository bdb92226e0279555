package httpserver

import (
	"net"
	"net/http"
	"time"
)

// stallTimeout is how long a client may take for one part of an answer. Closing a connection with TLS
// can take 5 s more.
const stallTimeout = 45 * time.Second

// stallWriter ends an answer that its client does not read, so that the handler frees its memory. The
// limit begins with each write, because a blocking query waits for minutes before its first one.
type stallWriter struct {
	http.ResponseWriter
	conn        net.Conn
	ownDeadline bool // the handler sets the deadlines, as a stream does
}

func (w *stallWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// SetWriteDeadline is for http.ResponseController.
func (w *stallWriter) SetWriteDeadline(deadline time.Time) error {
	w.ownDeadline = true
	return w.conn.SetWriteDeadline(deadline)
}

func (w *stallWriter) Write(p []byte) (int, error) {
	if !w.ownDeadline {
		_ = w.conn.SetWriteDeadline(time.Now().Add(stallTimeout)) // if that fails, so does the write
	}
	return w.ResponseWriter.Write(p)
}
