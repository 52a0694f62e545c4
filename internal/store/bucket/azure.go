package bucket

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/minio/crc64nvme"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// azureVersion is the version of the Blob service's API. Azure serves old versions indefinitely.
const azureVersion = "2021-12-02"

var (
	azureAccountName   = regexp.MustCompile(`^[a-z0-9]{3,24}$`)
	azureContainerName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$`)
)

// azureAPI is the restAPI of a container in Azure Blob Storage.
type azureAPI struct {
	// container is the container's URL.
	container string
	sign      func(*http.Request) error
}

func openAzure(u *url.URL, c *Credentials, client *http.Client) (restAPI, error) {
	query, err := parameters(u, "account", "endpoint")
	if err != nil {
		return nil, err
	}
	account := query.Get("account")
	if !azureContainerName.MatchString(u.Host) || !azureAccountName.MatchString(account) {
		return nil, errors.New("write azblob://CONTAINER/PREFIX?account=NAME, with the names of the container and its storage account")
	}
	endpoint, err := endpointOr(query, "https://"+account+".blob.core.windows.net")
	if err != nil {
		return nil, err
	}
	a := &azureAPI{container: endpoint + "/" + u.Host}
	a.sign, err = c.azureSigner(account, client)
	return a, err
}

// put sends a CRC-64, which is far cheaper than the MD5 that Azure accepts too.
func (a *azureAPI) put(name string, data []byte) restRequest {
	crc := binary.LittleEndian.AppendUint64(nil, crc64nvme.Checksum(data))
	return restRequest{
		method:  http.MethodPut,
		url:     a.container + "/" + name,
		header:  http.Header{"X-Ms-Blob-Type": {"BlockBlob"}, "X-Ms-Content-Crc64": {base64.StdEncoding.EncodeToString(crc)}},
		body:    [][]byte{data},
		success: http.StatusCreated,
	}
}

func (a *azureAPI) get(name string) restRequest {
	return restRequest{method: http.MethodGet, url: a.container + "/" + name, success: http.StatusOK}
}

func (a *azureAPI) remove(name string) restRequest {
	return restRequest{method: http.MethodDelete, url: a.container + "/" + name, success: http.StatusAccepted}
}

func (a *azureAPI) list(prefix, token string) restRequest {
	query := url.Values{"restype": {"container"}, "comp": {"list"}}
	if prefix != "" {
		query.Set("prefix", prefix)
	}
	if token != "" {
		query.Set("marker", token)
	}
	return restRequest{method: http.MethodGet, url: a.container + "?" + query.Encode(), success: http.StatusOK}
}

func (*azureAPI) parsePage(body []byte) (objects []Info, next string, err error) {
	var page struct {
		XMLName xml.Name `xml:"EnumerationResults"`
		Blobs   []struct {
			Name     string `xml:"Name"`
			Size     int64  `xml:"Properties>Content-Length"`
			Modified string `xml:"Properties>Last-Modified"`
			Kind     string `xml:"Properties>ResourceType"`
		} `xml:"Blobs>Blob"`
		NextMarker string `xml:"NextMarker"`
	}
	if err := xml.Unmarshal(body, &page); err != nil {
		return nil, "", fmt.Errorf("the response is no listing: %w", err)
	}
	for _, blob := range page.Blobs {
		if blob.Kind == "directory" { // an account with a hierarchical namespace lists them as blobs
			continue
		}
		modified, err := http.ParseTime(blob.Modified)
		if err != nil {
			return nil, "", fmt.Errorf("the time of %q: %w", blob.Name, err)
		}
		objects = append(objects, Info{Key: blob.Name, Size: blob.Size, Modified: modified})
	}
	return objects, page.NextMarker, nil
}

func (a *azureAPI) authorize(r *http.Request) error {
	r.Header.Set("X-Ms-Version", azureVersion)
	r.Header.Set("X-Ms-Date", clock.System().Now().UTC().Format(http.TimeFormat))
	return a.sign(r)
}

// refusal goes by the error's code, because the status 404 alone may come from a wrong endpoint.
func (*azureAPI) refusal(_ context.Context, r *http.Response, body []byte) error {
	var details struct{ Code, Message string }
	_ = xml.Unmarshal(body, &details) // a proxy's response has another form
	code, kind := cmp.Or(r.Header.Get("X-Ms-Error-Code"), details.Code), refusalKind(r.StatusCode)
	switch code {
	case "":
		return fmt.Errorf("%w: status %d", kind, r.StatusCode)
	case "BlobNotFound":
		kind = ErrNotFound
	case "ContainerNotFound", "ContainerBeingDeleted":
		kind = ErrNoBucket
	}
	message, _, _ := strings.Cut(details.Message, "\n") // the request's id and time follow
	return fmt.Errorf("%w: %s: %s", kind, code, message)
}
