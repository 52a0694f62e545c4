package config

// SQL holds the settings sql.*.
type SQL struct {
	OptionalEndpoint
	Memory Amount
}

// DefaultSQL is the default of sql.listen. ksqlDB uses the same port.
const DefaultSQL = "localhost:8088"

func (s *SQL) setDefaults() {
	s.Listen = DefaultSQL
}

func (s *SQL) check() error { return s.checkTLS("sql") }

func (*SQL) settings() []setting {
	return optionalSettings("sql", "the SQL API", "SQL", func(c *Config) *Endpoint { return &c.SQL.Endpoint })
}
