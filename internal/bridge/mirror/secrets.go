package mirror

import (
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/bridge/secret"
)

// MarkReferences moves the passwords of a new definition that are references into fields of their
// own. A password that an earlier release has stored thus stays a password, whatever it looks like.
func (s *Spec) MarkReferences() {
	s.logins(func(password, from *string, _ *source.TLS) {
		if secret.IsReference(*password) {
			*password, *from = "", *password
		}
	})
}

// StoresSecret reports whether the definition has a password or key that is not a reference.
func (s *Spec) StoresSecret() (found bool) {
	s.logins(func(password, _ *string, tls *source.TLS) {
		found = found || *password != "" || tls != nil && tls.Key != "" && !secret.IsReference(tls.Key)
	})
	return found
}

func (s *Spec) logins(visit func(password, from *string, tls *source.TLS)) {
	visit(&s.Source.Password, &s.Source.PasswordFrom, s.Source.TLS)
	if r := s.Registry; r != nil {
		visit(&r.Password, &r.PasswordFrom, r.TLS)
	}
}

// dial calls Dial with a copy of the definition, so that no resolved secret is stored later.
func (k *Kind) dial(spec *Spec) (source.Source, error) {
	resolved := *spec
	if err := k.resolve(&resolved.Source.Password, spec.Source.PasswordFrom, &resolved.Source.TLS); err != nil {
		return nil, err
	}
	return k.Dial(&resolved)
}

// resolve sets the secrets in a copy of an address. It replaces the TLS, which the original shares.
func (k *Kind) resolve(password *string, from string, tls **source.TLS) (err error) {
	if from != "" {
		if *password, err = k.Secrets.Password(from); err != nil {
			return err
		}
	}
	if *tls != nil && secret.IsReference((*tls).Key) {
		*tls = new(**tls)
		(*tls).Key, err = k.Secrets.Password((*tls).Key)
	}
	return err
}
