package config

import "errors"

// Tier holds the settings tier.*.
type Tier struct {
	URL                                   string
	Credentials, AccessKey, SecretKeyFile string
	AzureKeyFile, GoogleKeyFile           string
	CacheBytes                            Amount
	UploadRate                            Size
	DualStack                             bool
}

// The values of tier.credentials.
const (
	CredentialsKeys = "keys"
	CredentialsRole = "role"
)

func (t *Tier) check() error {
	switch {
	case (t.AccessKey == "") != (t.SecretKeyFile == ""):
		return errors.New("tier.access-key and tier.secret-key-file: set both or neither")
	case t.AccessKey != "" && t.Credentials == CredentialsRole:
		return errors.New("tier.access-key: a role needs no keys; remove them, or set tier.credentials to keys")
	}
	return nil
}

var tierSettings = []setting{
	{
		"tier.url", "object storage for old records and the backup: s3://BUCKET/PREFIX?region=REGION, azblob://CONTAINER/PREFIX?account=NAME, gs://BUCKET/PREFIX, or file:///FOLDER that all nodes share; the cluster remembers it. Empty: the cluster's, if it has one",
		func(c *Config) any { return &c.Tier.URL }, nil,
	},
	{
		"tier.credentials", "how this node signs its requests: keys (tier.access-key, tier.azure-key-file or tier.google-key-file; anonymous without one), or role (the identity of the pod, the container or the instance)",
		func(c *Config) any { return &c.Tier.Credentials }, oneOf(CredentialsKeys, CredentialsRole),
	},
	{
		"tier.access-key", "access key id for S3",
		func(c *Config) any { return &c.Tier.AccessKey }, nil,
	},
	{
		"tier.secret-key-file", "file with the secret of that access key",
		func(c *Config) any { return &c.Tier.SecretKeyFile }, nil,
	},
	{
		"tier.azure-key-file", "file with the key of the storage account, for azblob://; it is used instead of a role",
		func(c *Config) any { return &c.Tier.AzureKeyFile }, nil,
	},
	{
		"tier.google-key-file", "JSON file with the key of a service account, for gs://; it is used instead of a role",
		func(c *Config) any { return &c.Tier.GoogleKeyFile }, nil,
	},
	{
		"tier.dual-stack", "use Amazon's hosts for both IPv4 and IPv6, which a private endpoint or a firewall may not know; false: those for IPv4 only",
		func(c *Config) any { return &c.Tier.DualStack }, nil,
	},
	{
		"tier.cache-bytes", "disk space for records that were read from object storage: a size, or a share of the disk of data.dir",
		func(c *Config) any { return &c.Tier.CacheBytes }, amount,
	},
	{
		"tier.upload-rate", "how much this node uploads per second, unless its disk is over 80% full; 0: no limit",
		func(c *Config) any { return &c.Tier.UploadRate }, nil,
	},
}
