package bucket

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
)

const azureScope = "https://storage.azure.com/.default"

// azureSigner returns the function that adds the header Authorization to a request for a storage account.
func (c *Credentials) azureSigner(account string, client *http.Client) (func(*http.Request) error, error) {
	switch {
	case c.AzureKey != "":
		key, err := base64.StdEncoding.DecodeString(c.AzureKey)
		if err != nil {
			return nil, errors.New("the key for Azure must be only the storage account's key, which is in Base64, and no connection string")
		}
		return func(r *http.Request) error {
			r.Header.Set("Authorization", "SharedKey "+account+":"+sharedKeySignature(r, account, key))
			return nil
		}, nil
	case !c.Role:
		return nil, errors.New("a container of Azure needs a role, or the key of its storage account")
	}
	identity, err := azureIdentity(client)
	if err != nil {
		return nil, err
	}
	return func(r *http.Request) error {
		ctx, cancel := context.WithTimeout(r.Context(), roleTimeout)
		defer cancel()
		token, err := identity.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{azureScope}}) // the library caches it
		if err != nil {
			return noToken(err)
		}
		r.Header.Set("Authorization", "Bearer "+token.Token)
		return nil
	}, nil
}

// azureIdentity returns the pod's workload identity if Kubernetes has given it one, and otherwise the machine's
// managed identity. Unlike the library's default, it never falls back to a developer's login.
func azureIdentity(client *http.Client) (azcore.TokenCredential, error) {
	// The bucket repeats a failed request itself.
	options := azcore.ClientOptions{Transport: client, Retry: policy.RetryOptions{MaxRetries: -1}}
	if os.Getenv("AZURE_FEDERATED_TOKEN_FILE") != "" {
		// The platform names the authority, so the public cloud need not be asked whether it is known.
		return azidentity.NewWorkloadIdentityCredential(
			&azidentity.WorkloadIdentityCredentialOptions{ClientOptions: options, DisableInstanceDiscovery: true})
	}
	managed := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: options}
	if id := os.Getenv("AZURE_CLIENT_ID"); id != "" { // it chooses among a machine's identities
		managed.ID = azidentity.ClientID(id)
	}
	return azidentity.NewManagedIdentityCredential(managed)
}

// sharedKeySignature signs a request by Azure's scheme Shared Key. Of the standard headers that the scheme lists,
// our requests have only Content-Length and Range.
func sharedKeySignature(r *http.Request, account string, key []byte) string {
	const (
		standardHeaders     = 11
		lengthAt, rangeAt   = 2, 10
		serviceHeaderPrefix = "x-ms-"
	)
	var standard [standardHeaders]string
	if r.ContentLength > 0 {
		standard[lengthAt] = strconv.FormatInt(r.ContentLength, 10)
	}
	standard[rangeAt] = r.Header.Get("Range")
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s\n%s\n", r.Method, strings.Join(standard[:], "\n"))
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		if lower := strings.ToLower(name); strings.HasPrefix(lower, serviceHeaderPrefix) {
			fmt.Fprintf(mac, "%s:%s\n", lower, r.Header.Get(name))
		}
	}
	fmt.Fprintf(mac, "/%s%s", account, r.URL.EscapedPath())
	query := r.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		fmt.Fprintf(mac, "\n%s:%s", name, query.Get(name))
	}
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
