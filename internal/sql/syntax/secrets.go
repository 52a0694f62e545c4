package syntax

import (
	"errors"
	"regexp"
	"strings"
)

// secretName matches the names of variables that are likely to hold a secret.
var secretName = regexp.MustCompile(`PASS|PWD|SECRET|TOKEN|KEY|CREDENTIAL`)

// secretStart returns the offset from which a text may hold a secret, or -1: the settings of CREATE CONNECTOR,
// or the value that DEFINE gives to a name such as "password". It does not parse, because a statement with a
// mistake holds the same secrets.
func secretStart(text string) int {
	const wordsToConnector = 4 // CREATE OR REPLACE SINK CONNECTOR
	previous, left, secret := ";", 0, false
	for i := blankLength(text); i < len(text); i += blankLength(text[i:]) {
		enclosed, _ := enclosedLength(text[i:])
		n := max(enclosed, runLength(text[i:], isWordRune), 1)
		word := strings.ToUpper(text[i : i+min(n, maxNameBytes)])
		left--
		switch {
		case secret && (word == "(" || word == "=" || word[0] == '\''):
			return i
		case word == "CREATE":
			left = wordsToConnector + 1
		case word == "STREAM" || word == "TABLE" || word == "TYPE":
			left = 0
		case word == "CONNECTOR" && left > 0, previous == "DEFINE" && secretName.MatchString(word):
			secret = true
		}
		previous, i = word, i+n
	}
	return -1
}

// HasSecrets reports whether statements may hold a secret, and so must not be stored or shown. It accepts any text.
func HasSecrets(text string) bool { return secretStart(text) >= 0 }

// HideSecrets returns a text up to where it may hold a secret.
func HideSecrets(text string) string {
	if i := secretStart(text); i >= 0 {
		return text[:i] + "[hidden];"
	}
	return text
}

// hideMistake replaces the message of a syntax error that could quote a secret of the piece.
func (p Piece) hideMistake(err error) error {
	mistake, ok := errors.AsType[*Error](err)
	if !ok || !mistake.Syntax {
		return err
	}
	if i := secretStart(p.Text); i >= 0 {
		if start := p.after(p.Text[:i]); mistake.Line > start.Line || mistake.Line == start.Line && mistake.Column >= start.Column {
			mistake.Message = "the text here is wrong, and is not shown because it may be a secret; write name = 'value', " +
				"with a connector's settings in quotes and commas between them, and write a quote in a value twice"
		}
	}
	return err
}
