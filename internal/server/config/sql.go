package config

// SQL holds the settings sql.*.
type SQL struct {
	Memory Amount
}
