package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// zoneLabel is the label in which Kubernetes keeps a machine's zone.
	zoneLabel = "topology.kubernetes.io/zone"
	// serviceAccountDir is where Kubernetes mounts a pod's token and the API server's CA.
	serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	// zoneTime and zoneBytes bound the request for a Kubernetes node.
	zoneTime  = 20 * time.Second
	zoneBytes = 4 << 20
)

// findRack sets an empty cluster.rack to the zone of cluster.kubernetes-node, if that is set. Before
// version 1.35, Kubernetes tells a pod its zone only through the API.
func (s *Server) findRack(ctx context.Context) (err error) {
	c := &s.opts.Config.Cluster
	s.rack = c.Rack
	if s.rack != "" || c.KubernetesNode == "" {
		return nil
	}
	err = errors.New("KUBERNETES_SERVICE_HOST is not set, so this is not a pod")
	if host := os.Getenv("KUBERNETES_SERVICE_HOST"); host != "" {
		s.rack, err = kubernetesZone(ctx, net.JoinHostPort(host, os.Getenv("KUBERNETES_SERVICE_PORT")), serviceAccountDir, c.KubernetesNode)
	}
	if err != nil {
		return fmt.Errorf("cluster.kubernetes-node: the zone of %s is unknown: %w; correct that, or set cluster.rack", c.KubernetesNode, err)
	}
	s.log.Info("the rack is the zone of the Kubernetes node", "rack", s.rack, "kubernetes_node", c.KubernetesNode)
	return nil
}

// kubernetesZone asks the API server at an address for a node's zone, as the service account in a folder.
func kubernetesZone(ctx context.Context, address, account, node string) (string, error) {
	token, tokenErr := os.ReadFile(filepath.Join(account, "token"))
	ca, caErr := os.ReadFile(filepath.Join(account, "ca.crt"))
	if err := errors.Join(tokenErr, caErr); err != nil {
		return "", fmt.Errorf("reading the service account: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	//nolint:gosec // Kubernetes sets the address
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/api/v1/nodes/"+url.PathEscape(node), http.NoBody)
	if err != nil {
		return "", fmt.Errorf("asking Kubernetes: %w", err)
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}
	response, err := (&http.Client{Transport: transport, Timeout: zoneTime}).Do(request) //nolint:gosec // likewise
	if err != nil {
		return "", fmt.Errorf("asking Kubernetes: %w", err)
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("the Kubernetes API answers %s, and the pod's service account must be allowed to get nodes", response.Status)
	}
	var answer struct {
		Metadata struct {
			Labels map[string]string `json:"labels"`
		} `json:"metadata"`
	}
	if err := json.NewDecoder(io.LimitReader(response.Body, zoneBytes)).Decode(&answer); err != nil {
		return "", fmt.Errorf("reading the answer of Kubernetes: %w", err)
	}
	if zone := answer.Metadata.Labels[zoneLabel]; zone != "" {
		return zone, nil
	}
	return "", errors.New("the node has no label " + zoneLabel)
}
