package bucket

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"
)

var googleBucketName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$`)

// googleAPI is the restAPI of a bucket in Google Cloud Storage, through the JSON API.
type googleAPI struct {
	// objects and uploads are the URLs of the bucket's objects, for reading and for writing.
	objects, uploads string
	// tokens is nil for anonymous requests.
	tokens *googleTokens
	// findBucket returns ErrNoBucket if the bucket does not exist.
	findBucket func(context.Context) error
}

func openGoogle(u *url.URL, c *Credentials, b *restBucket) (restAPI, error) {
	query, err := parameters(u, "endpoint")
	if err != nil {
		return nil, err
	}
	if !googleBucketName.MatchString(u.Host) {
		return nil, fmt.Errorf("%q is not the name of a bucket; write gs://NAME/PREFIX", u.Host)
	}
	endpoint, err := endpointOr(query, "https://storage.googleapis.com")
	if err != nil {
		return nil, err
	}
	path := "/storage/v1/b/" + u.Host + "/o"
	g := &googleAPI{objects: endpoint + path, uploads: endpoint + "/upload" + path}
	g.findBucket = func(ctx context.Context) error {
		return b.attempt(ctx, g.listWith(url.Values{"prefix": {b.prefix}, "maxResults": {"1"}}), nil)
	}
	g.tokens, err = c.googleTokens(b.client)
	return g, err
}

// put sends a multipart request, in which the object's description has the CRC-32C.
func (g *googleAPI) put(name string, data []byte) restRequest {
	crc := binary.BigEndian.AppendUint32(nil, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
	boundary := rand.Text() // clients choose the data, so they must not know it
	// A valid key needs no escaping in JSON.
	description := fmt.Sprintf(`{"name":"%s","crc32c":"%s"}`, name, base64.StdEncoding.EncodeToString(crc))
	head := "--" + boundary + "\r\nContent-Type: application/json; charset=UTF-8\r\n\r\n" + description +
		"\r\n--" + boundary + "\r\nContent-Type: application/octet-stream\r\n\r\n"
	return restRequest{
		method:  http.MethodPost,
		url:     g.uploads + "?uploadType=multipart",
		header:  http.Header{"Content-Type": {"multipart/related; boundary=" + boundary}},
		body:    [][]byte{[]byte(head), data, []byte("\r\n--" + boundary + "--\r\n")},
		success: http.StatusOK,
	}
}

func (g *googleAPI) get(name string) restRequest {
	return restRequest{method: http.MethodGet, url: g.objects + "/" + url.PathEscape(name) + "?alt=media", success: http.StatusOK}
}

func (g *googleAPI) remove(name string) restRequest {
	return restRequest{method: http.MethodDelete, url: g.objects + "/" + url.PathEscape(name), success: http.StatusNoContent}
}

func (g *googleAPI) list(prefix, token string) restRequest {
	query := url.Values{"prefix": {prefix}}
	if token != "" {
		query.Set("pageToken", token)
	}
	return g.listWith(query)
}

func (g *googleAPI) listWith(query url.Values) restRequest {
	query.Set("fields", "kind,nextPageToken,items(name,size,updated)")
	return restRequest{method: http.MethodGet, url: g.objects + "?" + query.Encode(), success: http.StatusOK}
}

func (*googleAPI) parsePage(body []byte) (objects []Info, next string, err error) {
	var page struct {
		Kind          string `json:"kind"`
		NextPageToken string `json:"nextPageToken"`
		Items         []struct {
			Name    string    `json:"name"`
			Size    int64     `json:"size,string"`
			Updated time.Time `json:"updated"`
		} `json:"items"`
	}
	if err := json.Unmarshal(body, &page); err != nil {
		return nil, "", fmt.Errorf("the response is no listing: %w", err)
	}
	if page.Kind != "storage#objects" {
		return nil, "", errors.New("the response is no listing")
	}
	for _, item := range page.Items {
		objects = append(objects, Info{Key: item.Name, Size: item.Size, Modified: item.Updated})
	}
	return objects, page.NextPageToken, nil
}

func (g *googleAPI) authorize(r *http.Request) error {
	if g.tokens == nil {
		return nil
	}
	token, err := g.tokens.get(r.Context())
	if err != nil {
		return noToken(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	return nil
}

// refusal has to tell a missing object from a missing bucket, which have the same status and reason. The message
// usually says which it is; since its words are not promised, a listing decides in any other case.
func (g *googleAPI) refusal(ctx context.Context, r *http.Response, body []byte) error {
	var details struct{ Error struct{ Message string } }
	_ = json.Unmarshal(body, &details) // the refusal of a download is plain text
	message, _, _ := strings.Cut(strings.TrimSpace(cmp.Or(details.Error.Message, string(body))), "\n")
	kind := refusalKind(r.StatusCode)
	switch {
	case r.StatusCode != http.StatusNotFound:
	case !strings.HasPrefix(r.Request.URL.String(), g.objects+"/"): // an upload or a listing
		kind = ErrNoBucket
	case strings.HasPrefix(message, "No such object"):
		kind = ErrNotFound
	default:
		if err := g.findBucket(ctx); err != nil {
			return err
		}
		kind = ErrNotFound
	}
	return fmt.Errorf("%w: status %d: %.300s", kind, r.StatusCode, message)
}
