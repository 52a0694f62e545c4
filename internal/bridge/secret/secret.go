// Package secret resolves references to secrets, for connectors, mirrors, shovels and federation.
// A reference has one of Kafka Connect's forms:
//
//	${env:NAME}             a variable of the server's environment
//	${file:PATH:KEY}        a key of a properties file
//	${directory:PATH:FILE}  a whole file, without its final line breaks
//
// Only the reference is stored. The node that connects resolves it, and keeps the result in memory.
//
// The author of a definition chooses the host that receives its password, and can therefore learn
// every secret that the server's settings allow. Only administrators may store a reference.
package secret

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/properties"
)

// Setting is a setting of the server. Errors name it, so that the operator knows what to change.
type Setting struct{ Name, Value string }

// Resolver reads the secrets that the operator has allowed. The zero value allows nothing. It
// caches nothing, and may be used from any goroutine. Its errors contain no secrets.
type Resolver struct {
	// EnvPrefixes start the names of the variables that may be read. An empty one allows none.
	EnvPrefixes []Setting
	// Dir holds the files that may be read, unless it is empty.
	Dir Setting
}

// reference matches ${provider:argument}. Text without a colon, such as ${topic}, is no reference.
var reference = regexp.MustCompile(`\$\{(\w+):([^}]*)\}`)

// wholeReference matches only known providers, so that few passwords are taken for references.
var wholeReference = regexp.MustCompile(`^\$\{(env|file|directory):[^}]*\}$`)

// IsReference reports whether a text is one reference and nothing else.
func IsReference(text string) bool { return wholeReference.MatchString(text) }

// HasReference reports whether Expand would replace a part of the text.
func HasReference(text string) bool { return reference.MatchString(text) }

// Expand replaces each reference in a text, and also returns the secrets that they stood for.
func (r Resolver) Expand(text string) (expanded string, secrets []string, err error) {
	expanded = reference.ReplaceAllStringFunc(text, func(found string) string {
		parts := reference.FindStringSubmatch(found)
		secret, failure := r.lookUp(parts[1], parts[2])
		secrets = append(secrets, secret)
		if failure != nil && err == nil {
			err = fmt.Errorf("%s: %w", found, failure)
		}
		return secret
	})
	return expanded, secrets, err
}

// Password returns the password that a reference stands for. An empty one is an error, because
// clients take it for "no login".
func (r Resolver) Password(ref string) (string, error) {
	password, _, err := r.Expand(ref)
	if err == nil && password == "" {
		err = fmt.Errorf("%s is empty", ref)
	}
	return password, err
}

func (r Resolver) lookUp(provider, argument string) (string, error) {
	if provider == "env" {
		return r.variable(argument)
	}
	path, key, hasKey := strings.Cut(argument, ":")
	switch {
	case provider != "file" && provider != "directory" || !hasKey:
		return "", errors.New("a reference is ${env:NAME}, ${file:PATH:KEY} or ${directory:PATH:FILE}")
	case provider == "directory":
		content, err := r.ReadFile(filepath.Join(path, key))
		return strings.TrimRight(string(content), "\r\n"), err
	}
	content, err := r.ReadFile(path)
	if err != nil {
		return "", err
	}
	text, err := properties.Decode(content)
	if err != nil {
		return "", err
	}
	all, err := properties.Parse(text)
	if value, ok := all[key]; ok || err != nil {
		return value, err
	}
	return "", errors.New("the file has no such key")
}

func (r Resolver) variable(name string) (string, error) {
	if !slices.ContainsFunc(r.EnvPrefixes, func(p Setting) bool { return p.Value != "" && strings.HasPrefix(name, p.Value) }) {
		var settings []string
		for _, p := range r.EnvPrefixes {
			settings = append(settings, fmt.Sprintf("%s, which is %q", p.Name, p.Value))
		}
		return "", fmt.Errorf("the variable's name must start with the server's %s", strings.Join(settings, ", or "))
	}
	if value, ok := os.LookupEnv(name); ok {
		return value, nil
	}
	return "", errors.New("the server has no such variable")
}

// ReadFile reads a file in r.Dir, to which a relative name refers. Links cannot lead out of the folder.
func (r Resolver) ReadFile(name string) ([]byte, error) {
	if r.Dir.Value == "" {
		return nil, fmt.Errorf("no file may be read: start the server with %s", r.Dir.Name)
	}
	dir, err := filepath.Abs(r.Dir.Value)
	if err == nil && filepath.IsAbs(name) {
		name, err = filepath.Rel(dir, name)
	}
	if err != nil || !filepath.IsLocal(name) {
		return nil, fmt.Errorf("the file is not in the server's %s", r.Dir.Name)
	}
	f, err := os.OpenInRoot(dir, name)
	if err != nil {
		return nil, fmt.Errorf("in %s: %w", r.Dir.Name, err)
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(content) > maxFileBytes {
		return nil, fmt.Errorf("the file has more than %d bytes", maxFileBytes)
	}
	return content, err
}

// Redact returns a message with a replacement for each of the secrets in it.
func Redact(message, replacement string, secrets ...string) string {
	var pairs []string
	for _, secret := range slices.SortedFunc(slices.Values(secrets), func(a, b string) int { return len(b) - len(a) }) {
		if len(secret) >= shortestSecret {
			pairs = append(pairs, secret, replacement)
		}
	}
	return strings.NewReplacer(pairs...).Replace(message)
}

// shortestSecret is the length below which text is not hidden in messages: it would occur by chance.
const shortestSecret = 4
