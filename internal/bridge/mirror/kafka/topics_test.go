package kafka

import (
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/egress"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
)

// serveOnly answers ApiVersions with the given keys and Metadata with itself. It hangs up on any other request.
func serveOnly(conn net.Conn, keys []kmsg.Key) {
	defer conn.Close()
	for {
		var size uint32
		if binary.Read(conn, binary.BigEndian, &size) != nil {
			return
		}
		request := make([]byte, size)
		if _, err := io.ReadFull(conn, request); err != nil {
			return
		}
		var response kmsg.Response
		switch key := kmsg.Key(binary.BigEndian.Uint16(request)); key {
		case kmsg.ApiVersions:
			versions := &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: key.Int16(), MaxVersion: 3}}}
			for _, k := range keys {
				versions.ApiKeys = append(versions.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: k.Int16(), MaxVersion: 2})
			}
			response = versions
		case kmsg.Metadata:
			response = &kmsg.MetadataResponse{
				Brokers: []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: int32(conn.LocalAddr().(*net.TCPAddr).Port)}},
			}
		default:
			return
		}
		response.SetVersion(int16(binary.BigEndian.Uint16(request[2:])))
		body := response.AppendTo(request[4:8:8]) // after the correlation id
		if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)); err != nil {
			return
		}
	}
}

// A source that has no DescribeConfigs withholds the settings. One that only fails to answer it does not.
func TestSettingsOfASourceWithoutDescribeConfigs(t *testing.T) {
	for lacking, keys := range map[bool][]kmsg.Key{true: {kmsg.Metadata}, false: {kmsg.Metadata, kmsg.DescribeConfigs}} {
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				go serveOnly(conn, keys)
			}
		}()
		s, err := Open(&source.Address{Servers: []string{l.Addr().String()}}, new(egress.Dialer), nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		name := source.Name{Topic: "orders"}
		settings, err := broker.AwaitValue(func(done func(map[source.Name][]kafkaconfig.Pair, error)) { s.Settings([]source.Name{name}, done) })
		if withheld := s.(source.Withholder).Withholds(name); len(settings) > 0 || (err == nil) != lacking || withheld != lacking {
			t.Errorf("with the requests %v: settings %v, withheld %t, error %v", keys, settings, withheld, err)
		}
	}
}
