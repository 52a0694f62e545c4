package peer

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const debeziumVersion = "3.7.1.Final"

// StartDebezium installs Kafka Connect and Debezium's PostgreSQL connector in cache, and starts a
// worker whose address is that of its REST API. Its broker is a Polylog binary, and the only element
// of the server's Others.
func StartDebezium(cache, polylog, dir string) (*Server, error) {
	lib, err := installJars(filepath.Join(cache, "debezium-"+debeziumVersion), "org.apache.kafka:connect-runtime:"+KafkaVersion,
		"io.debezium:debezium-connector-postgres:"+debeziumVersion, "org.slf4j:slf4j-simple:1.7.36")
	if err != nil {
		return nil, err
	}
	addr, err := freePort()
	if err := errors.Join(err, os.Mkdir(filepath.Join(dir, "broker"), 0o755)); err != nil {
		return nil, err
	}
	broker, err := StartPolylog(polylog, filepath.Join(dir, "broker"))
	if err != nil {
		return nil, err
	}
	const converter = ".converter=org.apache.kafka.connect.json.JsonConverter\n"
	properties := "bootstrap.servers=" + broker.Addr + "\nlisteners=http://" + addr +
		"\noffset.storage.file.filename=offsets\noffset.flush.interval.ms=1000\n" +
		"plugin.discovery=service_load\nproducer.batch.size=524288\nproducer.enable.idempotence=true\nproducer.max.in.flight.requests.per.connection=5\nkey" + converter + "value" + converter
	if err := os.WriteFile(filepath.Join(dir, "worker.properties"), []byte(properties), 0o644); err != nil {
		return nil, errors.Join(err, broker.Kill())
	}
	s, err := start("debezium", dir, addr, nil, "java", "-Xms256M", "-Xmx2G",
		"-XX:+UseParallelGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", filepath.Join(lib, "*"), "org.apache.kafka.connect.cli.ConnectStandalone", "worker.properties")
	if err != nil {
		return nil, errors.Join(err, broker.Kill())
	}
	s.Version, s.Others = debeziumVersion, []*Server{broker}
	return s, nil
}

// Postgres is a PostgreSQL server that trusts the user postgres on loopback.
type Postgres struct {
	*Server
	bin string
}

// StartPostgres starts an empty PostgreSQL, from PATH or Debian's folder. Stop removes its data.
func StartPostgres() (*Postgres, error) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is valid
	if path, err := exec.LookPath("initdb"); err == nil {
		found = append(found, path)
	}
	if found == nil {
		return nil, need("postgresql", "initdb")
	}
	installed, err := filepath.EvalSymlinks(found[len(found)-1]) // PATH may have links to only some of the programs
	if err != nil {
		return nil, err
	}
	p := &Postgres{bin: filepath.Dir(installed)}
	if err := need("postgresql-client", filepath.Join(p.bin, "psql")); err != nil {
		return nil, err
	}
	addr, portErr := freePort()
	dir, err := os.MkdirTemp("", "bench-postgres-")
	var as []string
	if err == nil && os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		as, err = []string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--pdeathsig=KILL"}, os.Chown(dir, 65534, 65534)
	}
	if err := errors.Join(portErr, err); err != nil {
		return nil, err
	}
	data := filepath.Join(dir, "data")
	initdb := append(slices.Clip(as), filepath.Join(p.bin, "initdb"), "-D", data,
		"-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
	if out, err := exec.Command(initdb[0], initdb[1:]...).CombinedOutput(); err != nil {
		return nil, errors.Join(fmt.Errorf("initdb: %w\n%s", err, out), os.RemoveAll(dir))
	}
	host, port, _ := net.SplitHostPort(addr) // freePort returns a valid address
	p.Server, err = start("postgres", dir, addr, nil,
		append(as, filepath.Join(p.bin, "postgres"), "-D", data, "-h", host, "-p", port, "-k", "",
			"-c", "wal_level=logical", "-c", "fsync=off", "-c", "autovacuum=off")...)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	p.AfterStop(func() error { return os.RemoveAll(dir) })
	if err := p.Await("SELECT true"); err != nil {
		return nil, errors.Join(err, p.Stop())
	}
	return p, nil
}

// SQL runs statements as one transaction, and returns their output.
func (p *Postgres) SQL(statements string) (string, error) {
	out, err := exec.Command(filepath.Join(p.bin, "psql"), "-XAtq",
		"-c", statements, "postgresql://postgres@"+p.Addr+"/postgres").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("psql: %w\n%s", err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// Session connects to the database. commit runs one statement without output, and waits for it. end must precede Stop.
func (p *Postgres) Session() (commit func(statement string) error, end func() error, _ error) {
	cmd := exec.Command(filepath.Join(p.bin, "psql"), "-XAtq", "-v", "ON_ERROR_STOP=1", "postgresql://postgres@"+p.Addr+"/postgres")
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, nil, fmt.Errorf("psql: %w", err)
	}
	lines := bufio.NewReader(out)
	return func(statement string) error {
		_, err := fmt.Fprintf(in, "%s;\n\\echo done\n", statement)
		if err == nil {
			_, err = lines.ReadString('\n')
		}
		return err
	}, func() error { return errors.Join(in.Close(), cmd.Wait()) }, nil
}

// Await repeats a query until it returns true, for at most two minutes.
func (p *Postgres) Await(query string) error {
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		out, err := p.SQL(query)
		if out == "t" {
			return nil
		}
		if time.Since(began) > 2*time.Minute {
			return errors.Join(fmt.Errorf("%s is not true after two minutes", query), err)
		}
	}
}
