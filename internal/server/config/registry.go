package config

// Registry holds the settings registry.*.
type Registry struct{ OptionalEndpoint }

// DefaultRegistry is the default of registry.listen. Other schema registries use the same port.
const DefaultRegistry = "localhost:8081"

func (r *Registry) setDefaults() {
	r.Listen = DefaultRegistry
}

func (r *Registry) check() error { return r.checkTLS("registry") }

func (*Registry) settings() []setting {
	return optionalSettings("registry", "the schema registry", "a registry", func(c *Config) *Endpoint { return &c.Registry.Endpoint })
}
