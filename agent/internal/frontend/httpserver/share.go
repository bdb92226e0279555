package httpserver

import (
	"net/http"
	"runtime"
	"unique"
)

const (
	// sharedSize is the size from which clients that get equal answers share one copy.
	sharedSize = 256 << 10
	sharedPart = 64 << 10
)

// sharingWriter keeps clients that read slowly, or not at all, from holding a large answer each.
// For that, the handler must not use its bytes after Write.
type sharingWriter struct{ http.ResponseWriter }

func (w sharingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w sharingWriter) Write(p []byte) (sent int, err error) {
	if len(p) < sharedSize {
		return w.ResponseWriter.Write(p)
	}

	shared := unique.Make(string(p))
	part := make([]byte, sharedPart)
	text := shared.Value()
	for sent < len(text) && err == nil {
		size := copy(part, text[sent:])
		var n int
		n, err = w.ResponseWriter.Write(part[:size])
		sent += n
	}
	runtime.KeepAlive(shared) // so that later clients find it
	return sent, err
}
