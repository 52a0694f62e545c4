package startcmd

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

// awsAccountVariables make Amazon's SDKs use a real account's credentials, or refuse a given endpoint.
var awsAccountVariables = []string{
	"AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN", "AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT",
}

// commandEnviron returns the user's environment with the temporary server's variables, and without
// those that would lead a client to another server or make it use that server's login.
func (a *app) commandEnviron(own []variable) []string {
	// If this is true, also in ~/.aws/config, the SDKs call Amazon instead of the endpoint.
	own = slices.Concat(own, []variable{{"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "false"}}, a.proxyExceptions())
	// A suite that was written for version 1.0 may use these names for a second broker.
	for _, p := range pluginVariables {
		own = slices.DeleteFunc(own, func(v variable) bool { return v.Name == p.name && a.Getenv(p.name, "") != "" })
	}
	removed := slices.Concat(slices.Collect(maps.Values(command.ProfileSettings)), []string{command.ProfileEnv}, awsAccountVariables)
	var added []string
	for _, v := range own {
		removed, added = append(removed, v.Name), append(added, v.Name+"="+v.Value)
	}
	kept := slices.DeleteFunc(slices.Clone(a.Environ), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		return slices.Contains(removed, name)
	})
	return append(kept, added...)
}

// proxyExceptions keeps HTTP clients from sending requests for 127.0.0.1 to the user's proxy, which
// would deliver them to its own machine. Clients differ in which spelling they read.
func (a *app) proxyExceptions() (exceptions []variable) {
	if cmp.Or(a.Getenv("http_proxy", ""), a.Getenv("HTTP_PROXY", ""), a.Getenv("all_proxy", ""), a.Getenv("ALL_PROXY", "")) == "" {
		return nil
	}
	either := a.Getenv("no_proxy", a.Getenv("NO_PROXY", ""))
	for _, name := range []string{"no_proxy", "NO_PROXY"} {
		hosts := a.Getenv(name, either)
		if hosts != "*" { // it means all hosts only if it stands alone
			hosts = strings.TrimPrefix(hosts+",127.0.0.1", ",")
		}
		exceptions = append(exceptions, variable{name, hosts})
	}
	return exceptions
}
