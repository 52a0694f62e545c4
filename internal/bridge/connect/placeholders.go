package connect

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
)

// Secrets says what the placeholders and file names in settings may reach. The zero value allows nothing.
type Secrets struct {
	// EnvPrefix starts the names of the variables that ${env:NAME} may read.
	EnvPrefix string
	// Dir holds the files that may be read.
	Dir string
}

// placeholder matches ${provider:argument}. Without a colon, as in ${topic}, the text is the connector's.
var placeholder = regexp.MustCompile(`\$\{(\w+):([^}]*)\}`)

// resolve replaces the placeholders of a value, and also returns what they stood for.
func (s Secrets) resolve(value string) (resolved string, secrets []string, err error) {
	resolved = placeholder.ReplaceAllStringFunc(value, func(text string) string {
		parts := placeholder.FindStringSubmatch(text)
		secret, failure := s.lookUp(parts[1], parts[2])
		if secrets = append(secrets, secret); failure != nil && err == nil {
			err = fmt.Errorf("%s: %w", text, failure)
		}
		return secret
	})
	return resolved, secrets, err
}

func (s Secrets) lookUp(provider, argument string) (string, error) {
	if provider == "env" {
		if s.EnvPrefix == "" || !strings.HasPrefix(argument, s.EnvPrefix) {
			return "", fmt.Errorf("the variable's name must start with the server's connect.env-prefix, which is %q", s.EnvPrefix)
		}
		if value, ok := os.LookupEnv(argument); ok {
			return value, nil
		}
		return "", errors.New("the server has no such variable")
	}
	path, key, hasKey := strings.Cut(argument, ":")
	switch {
	case provider != "file" && provider != "directory" || !hasKey:
		return "", errors.New("a placeholder is ${env:NAME}, ${file:PATH:KEY} or ${directory:PATH:FILE}")
	case provider == "directory":
		content, err := s.readFile(filepath.Join(path, key))
		return strings.TrimRight(string(content), "\r\n"), err
	}
	content, err := s.readFile(path)
	if err != nil {
		return "", err
	}
	properties, err := rest.ParseProperties(content)
	if err != nil {
		return "", err
	}
	if value, ok := properties[key]; ok {
		return value, nil
	}
	return "", errors.New("the file has no such key")
}

// readFile reads a file in s.Dir, to which a relative name refers. Links cannot lead out of the folder.
func (s Secrets) readFile(name string) ([]byte, error) {
	if s.Dir == "" {
		return nil, errors.New("connectors may read no file: start the server with connect.secrets-dir")
	}
	dir, err := filepath.Abs(s.Dir)
	if err == nil && filepath.IsAbs(name) {
		name, err = filepath.Rel(dir, name)
	}
	if err != nil || !filepath.IsLocal(name) {
		return nil, errors.New("the file is not in the server's connect.secrets-dir")
	}
	f, err := os.OpenInRoot(dir, name)
	if err != nil {
		return nil, fmt.Errorf("in connect.secrets-dir: %w", err)
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(content) > maxFileBytes {
		return nil, fmt.Errorf("the file has more than %d bytes", maxFileBytes)
	}
	return content, err
}

// shortestSecret is the length below which text is not hidden in messages: it would occur by chance.
const shortestSecret = 4

// redactor hides secrets in messages.
type redactor []string

func (r redactor) redact(message string) string {
	var pairs []string
	for _, secret := range slices.SortedFunc(slices.Values(r), func(a, b string) int { return len(b) - len(a) }) {
		if len(secret) >= shortestSecret {
			pairs = append(pairs, secret, rest.Hidden)
		}
	}
	return strings.NewReplacer(pairs...).Replace(message)
}
