package peer

import (
	"fmt"
	"os/exec"
	"strings"
)

// User is the name of the user of a server with logins. It is also the user's password, and the
// prefix of the topics that the user may read and write.
const User = "bench"

// PolylogFlags returns the flags that give a protocol of Polylog, "kafka" or "amqp", a TLS listener.
// It saves the certificate in dir. StartPolylog chooses the listener's address.
func (t *TLS) PolylogFlags(dir, protocol string) ([]string, error) {
	file, err := t.save(dir)
	return []string{"--" + protocol + "-tls-cert", file, "--" + protocol + "-tls-key", file}, err
}

// StartPolylogTLS is StartPolylog with a TLS listener for Kafka clients.
func StartPolylogTLS(bin, dir string, secured *TLS) (*Server, error) {
	flags, err := secured.PolylogFlags(dir, "kafka")
	if err != nil {
		return nil, err
	}
	return StartPolylog(bin, dir, flags...)
}

// AddUser creates User on a Polylog server, with an ACL for Kafka and all permissions for queues.
func (s *Server) AddUser() error {
	for _, args := range [][]string{
		{"user", "create", User}, {"permission", "allow", User, "read", "write", "--topic", User, "--prefix"}, {"permission", "set", User},
	} {
		if err := s.configure(args...); err != nil {
			return err
		}
	}
	return nil
}

// AddAccessKey gives User an access key with the given id, and with User as its secret. Polylog then
// verifies the signature of every AWS request.
func (s *Server) AddAccessKey(id string) error {
	return s.configure("access-key", "create", User, "--id", id, "--secret")
}

// configure runs a command of Polylog's command line, with the password as its input.
func (s *Server) configure(args ...string) error {
	cmd := exec.Command(s.Program(), append(args, "--http", s.HTTP)...)
	cmd.Stdin = strings.NewReader(User + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("polylog %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}
