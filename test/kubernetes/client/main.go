// Command client is the application of package kubernetes. With the argument "load", it sends numbered messages
// through Kafka, AMQP and Redis, receives them, and answers questions over HTTP. Otherwise it only waits, so that
// its image can also hold the namespaces of every pod.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/test/kubernetes/report"
)

// service is the chart's Service, and how to log in there.
type service struct {
	host, user, password string
	tls                  *tls.Config
}

func (s *service) address(port string) string { return net.JoinHostPort(s.host, port) }

func main() {
	if len(os.Args) > 1 && os.Args[1] == "load" {
		go func() {
			slog.Error("the client ends", "error", load(context.Background()))
			os.Exit(1)
		}()
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	<-stop
}

func load(ctx context.Context) error {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(os.Getenv("AUTHORITY"))) {
		return errors.New("the variable AUTHORITY has no certificate")
	}
	s := &service{
		host: os.Getenv("SERVICE"), user: os.Getenv("USERNAME"), password: os.Getenv("PASSWORD"),
		tls: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
	}
	kafka, err := newKafka(s)
	if err != nil {
		return err
	}
	flows := map[string]*flow{
		"kafka": startFlow(ctx, kafka), "amqp": startFlow(ctx, &amqpClient{service: s}), "redis": startFlow(ctx, newRedis(s)),
	}
	var refused atomic.Int64
	go countRefusals(ctx, s.address(amqpPort), &refused)

	http.HandleFunc("/report", func(w http.ResponseWriter, r *http.Request) {
		answer := report.Report{Flows: map[string]report.Flow{}}
		for name, f := range flows {
			answer.Flows[name] = f.report(r.Context())
		}
		answer.Refused = refused.Swap(0)
		_ = json.NewEncoder(w).Encode(answer) // the test notices a broken answer
	})
	http.HandleFunc("/brokers/{port}", func(w http.ResponseWriter, r *http.Request) {
		if hosts, err := brokers(r.Context(), s, r.PathValue("port")); err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
		} else {
			_ = json.NewEncoder(w).Encode(hosts)
		}
	})
	return (&http.Server{Addr: ":" + report.Port, ReadHeaderTimeout: time.Minute}).ListenAndServe()
}

// countRefusals keeps opening connections, as new clients would.
func countRefusals(ctx context.Context, address string, refused *atomic.Int64) {
	dialer := net.Dialer{Timeout: time.Second}
	for range time.Tick(sendEvery) {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			slog.Warn("a new connection has failed", "error", err)
			refused.Add(1)
			continue
		}
		_ = conn.Close() // nothing was written
	}
}
