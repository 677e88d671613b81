package web

import (
	"bytes"
	"compress/gzip"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestPage_isSmallAndAllowsNoInlineScript(t *testing.T) {
	s, err := New(Config{Node: plainNode{}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	get := func(name string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodGet, "http://localhost/"+name, nil)
		r.Header.Set("Accept-Encoding", "gzip")
		s.ServeHTTP(w, r)
		return w
	}
	names, err := fs.Glob(pageFiles, "page/*")
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	size := 0
	for _, name := range append(names, "") {
		w := get(name)
		size += w.Body.Len()
		policy := w.Header().Get("Content-Security-Policy")
		if w.Code != http.StatusOK || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/") ||
			!strings.Contains(policy, "script-src 'self';") || strings.Contains(policy, "unsafe") {
			t.Errorf("/%s: %d, %v", name, w.Code, w.Header())
		}
	}
	if size > 80_000 {
		t.Errorf("the page and its files have %d compressed bytes", size)
	}
	if w := get("page/missing.js"); w.Code != http.StatusNotFound {
		t.Errorf("a file that does not exist: %d", w.Code)
	}
}

func TestPage_isServedAsWrittenAndCompressedIfAccepted(t *testing.T) {
	written, err := pageFiles.ReadFile("page/main.js")
	if err != nil {
		t.Fatal(err)
	}
	for accepted, want := range map[string]string{
		"": "", "identity": "", "br": "", "gzip;q=0": "", "br, gzip ; q=0.000": "",
		"gzip": "gzip", "deflate, GZIP;q=0.5, br": "gzip",
	} {
		r := httptest.NewRequest(http.MethodGet, "/page/main.js", nil)
		r.SetPathValue("file", "main.js")
		r.Header.Set("Accept-Encoding", accepted)
		w := httptest.NewRecorder()
		new(Server).page(w, r)
		if w.Header().Get("Content-Encoding") != want || w.Header().Get("Vary") != "Accept-Encoding" {
			t.Fatalf("%q: %v", accepted, w.Header())
		}
		var body io.Reader = w.Body
		if want == "gzip" {
			body, err = gzip.NewReader(body)
			if err != nil {
				t.Fatal(err)
			}
		}
		if got, err := io.ReadAll(body); err != nil || !bytes.Equal(got, written) {
			t.Errorf("%q: got %d bytes of %d, %v", accepted, len(got), len(written), err)
		}
	}
}
