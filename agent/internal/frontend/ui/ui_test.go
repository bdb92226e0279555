package ui

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
)

func get(t *testing.T, method, path string, header ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, path, http.NoBody)
	if len(header) == 2 {
		r.Header.Set(header[0], header[1])
	}
	w := httptest.NewRecorder()
	Handler{}.ServeHTTP(w, r)
	return w
}

func TestHandler(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		method, path string
		code         int
		header, want string
	}{
		{"GET", "/", 302, "Location", "ui/"},
		{"GET", "/ui", 302, "Location", "ui/"},
		{"GET", "/ui/", 200, "Content-Type", "text/html; charset=utf-8"},
		{"GET", "/ui/", 200, "X-Frame-Options", "DENY"},
		{"GET", "/ui/app.js", 200, "Content-Type", "text/javascript; charset=utf-8"},
		{"HEAD", "/ui/style.css", 200, "Content-Type", "text/css; charset=utf-8"},
		{"POST", "/ui/", 405, "Allow", "GET, HEAD"},
		{"GET", "/ui/other", 404, "", ""},
		{"GET", "/ui/../ui.go", 404, "", ""},
		{"GET", "/app.js", 404, "", ""},
		{"GET", "/index.html", 404, "", ""},
	} {
		w := get(t, tc.method, tc.path)
		if w.Code != tc.code || w.Header().Get(tc.header) != tc.want {
			t.Errorf("%s %s: got %d, %s %q; want %d, %q", tc.method, tc.path, w.Code, tc.header, w.Header().Get(tc.header), tc.code, tc.want)
		}
	}
	if w := get(t, "GET", "/ui/app.js", "If-None-Match", get(t, "GET", "/ui/app.js").Header().Get("ETag")); w.Code != http.StatusNotModified {
		t.Errorf("the same version again: got %d, want %d", w.Code, http.StatusNotModified)
	}
}

// The page must work without other hosts, and must not interpret text of members as HTML. Browsers enforce both, but only on the
// paths that a test takes.
func TestFiles(t *testing.T) {
	t.Parallel()
	forbidden := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\(|(?:https?:)?//[\w-]+\.[\w.-]+`)
	err := fs.WalkDir(page, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := page.ReadFile(name)
		text := strings.ReplaceAll(string(content), "http://www.w3.org/2000/svg", "") // a name, which is not requested
		if found := forbidden.FindString(text); found != "" {
			t.Errorf("%s has %q", name, found)
		}
		if types[path.Ext(name)] == "" {
			t.Errorf("%s: the extension has no content type", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
