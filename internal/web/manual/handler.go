package manual

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// The Content Security Policies of pages, and of pictures, which have their styles inside.
const (
	pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
		"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
	picturePolicy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'"
)

// servedFile is a file of the site with its ETag.
type servedFile struct {
	content []byte
	tag     string
}

// Handler serves the site to everybody; a request's path is that of a file. The first request builds the site,
// so a server whose manual nobody opens spends no memory on it.
func Handler(source fs.FS, o SiteOptions) http.Handler {
	site := sync.OnceValues(func() (map[string]servedFile, error) {
		// Building leaves ten times the site's size as garbage, which an idle server would keep for minutes.
		defer debug.FreeOSMemory()
		return build(source, o)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "the manual can only be read", http.StatusMethodNotAllowed)
			return
		}
		files, err := site()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		name := cmp.Or(strings.TrimPrefix(r.URL.Path, "/"), Address(home))
		file, ok := files[name]
		if !ok {
			http.Error(w, "the manual has no such page; its contents are at /manual/", http.StatusNotFound)
			return
		}
		policy := pagePolicy
		if path.Ext(name) == ".svg" {
			policy = picturePolicy
		}
		w.Header().Set("Content-Security-Policy", policy)
		w.Header().Set("Referrer-Policy", "same-origin")
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("ETag", file.tag)
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(file.content))
	})
}

func build(source fs.FS, o SiteOptions) (map[string]servedFile, error) {
	m, err := Load(source)
	if err != nil {
		return nil, err
	}
	site, err := m.Site(o)
	if err != nil {
		return nil, err
	}
	files := map[string]servedFile{}
	for name, content := range site {
		sum := sha256.Sum256(content)
		files[name] = servedFile{content, fmt.Sprintf(`"%x"`, sum[:12])}
	}
	return files, nil
}
