package client

import (
	"context"

	"github.com/gossip/gossip/agent/api"
)

// TokenList lists tokens.
func (c *Client) TokenList(ctx context.Context) (api.TokenListResponse, error) {
	return call[api.TokenListResponse](ctx, c, api.CommandTokenList, api.TokenListRequest{})
}

// TokenNew creates a token of the cluster, and waits until the live members have it.
func (c *Client) TokenNew(ctx context.Context, token api.Token) (api.TokenResponse, error) {
	return call[api.TokenResponse](ctx, c, api.CommandTokenNew, token)
}

// TokenRemove revokes a token of the cluster, and waits until the live members refuse it.
func (c *Client) TokenRemove(ctx context.Context, req api.TokenRemoveRequest) (api.TokenResponse, error) {
	return call[api.TokenResponse](ctx, c, api.CommandTokenRemove, req)
}

// TokenExport returns the tokens and revocations of the cluster, for TokenImport.
func (c *Client) TokenExport(ctx context.Context, req api.TokenExportRequest) ([]string, error) {
	resp, err := call[api.TokenExportResponse](ctx, c, api.CommandTokenExport, req)
	return resp.Records, err
}

// importPart is the size of the records in one request, in bytes. Agents accept 1 MiB.
const importPart = 768 << 10

// TokenImport adds the tokens and revocations of an export. After an error, a part may have been
// added; it is safe to call it again.
func (c *Client) TokenImport(ctx context.Context, req api.TokenImportRequest) (all api.TokenImportResponse, _ error) {
	for rest := req.Records; len(rest) > 0; {
		// Send the next records, until they reach the size importPart.
		n := 0
		for size := 0; n < len(rest) && size < importPart; n++ {
			size += len(rest[n])
		}
		req.Records = rest[:n]
		rest = rest[n:]

		resp, err := call[api.TokenImportResponse](ctx, c, api.CommandTokenImport, req)
		if err != nil {
			return all, err
		}
		all.Changes = append(all.Changes, resp.Changes...)
	}
	return all, nil
}
