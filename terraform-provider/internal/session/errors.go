package session

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/tagowner"
)

// ErrUnknownAddress reports that the address depends on a resource that does not exist yet.
var ErrUnknownAddress = errors.New("the agent's address is not known yet")

// notSentError marks an error that occurred before any change was sent.
type notSentError struct{ error }

func (e notSentError) Unwrap() error { return e.error }

// finalError marks an error that a retry cannot fix.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// WrongClusterError reports that the agent belongs to another cluster than expected.
type WrongClusterError struct {
	Want, Got string // Got is empty if the agent reports no cluster name
}

func (e *WrongClusterError) Error() string {
	if e.Got == "" {
		return fmt.Sprintf("the agent reports no cluster name, but expected_cluster is %q; "+
			"nothing was changed", e.Want)
	}
	return fmt.Sprintf("the agent belongs to the cluster %q, but expected_cluster is %q; nothing "+
		"was changed", e.Got, e.Want)
}

// Error reports which operation failed at which agent.
type Error struct {
	Op   string // as in "could not OP"
	Addr string // "" if unknown
	Err  error
}

func (e *Error) Error() string {
	if e.Addr == "" {
		return fmt.Sprintf("could not %s: %v", e.Op, e.Err)
	}
	return fmt.Sprintf("could not %s at the agent %s: %v", e.Op, e.Addr, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// Permanent reports whether a retry would fail in the same way.
func (e *Error) Permanent() bool {
	var mark finalError
	_, permanentTLS := isTLS(e.Err)
	return e.Refused() || permanentTLS || errors.Is(e.Err, ErrUnknownAddress) || errors.As(e.Err, &mark)
}

// NotSent reports whether the error occurred before any change was sent.
func (e *Error) NotSent() bool {
	var mark notSentError
	return errors.As(e.Err, &mark) || errors.Is(e.Err, ErrUnknownAddress)
}

// Refused reports whether the agent rejected the request. A token that the agent could not check
// does not count as rejected.
func (e *Error) Refused() bool {
	if errors.Is(e.Err, client.ErrAuth) {
		return true
	}
	var refusal *client.RemoteError
	return errors.As(e.Err, &refusal) && !errors.Is(e.Err, api.ErrTokenUnchecked)
}

// Hint returns advice on how to fix the error, or "". The specific errors come first.
func (e *Error) Hint() string {
	var (
		refusal *client.RemoteError
		wrong   *WrongNodeError
		nodes   *NodesError
		risks   *KeyRisksError
		cluster *WrongClusterError
		entry   *EntryConflictError
		exists  *ExternalExistsError
		tags    *tagowner.ConflictError
		waiting notSyncedError
		early   refusedBeforeSyncError
	)
	tlsFailed, _ := isTLS(e.Err)

	switch {
	case errors.As(e.Err, &wrong):
		return "Check `address` in the provider block. If it belongs to a load balancer, each " +
			"run may reach another agent. If the host has a new node name, wait until the " +
			"cluster reports " + wrong.Want + " as left or failed, and run Terraform again. Or " +
			"remove the resource from the state with `terraform state rm`."
	case errors.As(e.Err, &cluster):
		return "Check `address` and `expected_cluster` in the provider block. Agents report the " +
			"name in their setting `cluster`; Serf agents report none."
	case errors.As(e.Err, &tags) && !tags.SincePlan:
		// The tags existed before the resource set them.
		return "Remove these tags from the resource, import them, or set `overwrite` to true. If you have renamed " +
			"the resource without a `moved` block, the tags may now be missing: apply again to restore them."
	case errors.As(e.Err, &entry) && entry.Want == 0:
		// The entry existed before the resource was created.
		return "To manage this entry, import it: `terraform import gossip_entry.NAME '" + entry.Key +
			"'`. To replace it, set `overwrite = true`. If you have renamed the resource, add a `moved` block, and apply again."
	case errors.As(e.Err, &exists):
		return "To manage this service, import it: `terraform import gossip_external_service.NAME '" + exists.Node + "/" +
			exists.ID + "'`. To add a second instance, choose another `node` or `instance_id`. If you have renamed the " +
			"resource, add a `moved` block.\n\nIf this is a replacement with `create_before_destroy`, let Terraform update " +
			"the service instead: omit `-replace` and `replace_triggered_by`, or run `terraform untaint`. Or remove " +
			"`create_before_destroy`, also from the resources that depend on this one."
	case errors.As(e.Err, &entry), errors.As(e.Err, &tags):
		// The entry or the tags have changed since the plan.
		return "Plan again and check the difference. To ignore such changes, set `overwrite = true`."
	case errors.Is(e.Err, api.ErrProtected):
		return "Add the block `rollout` to the resource. To change all members at once, set `protect = false`."
	case tlsFailed:
		return "Check the TLS settings: `ca_pem` or `ca_file` (trusted certificates), " +
			"`tls_server_name` (expected name), and `client_cert_...` and `client_key_...` " +
			"(client certificate). The address must be the `rpc_tls_addr` of the agent."
	case errors.As(e.Err, &risks):
		hint := "Wait until the failed nodes are back, or run `" +
			suggest.Command("gossip force-leave NAME") + "` for " +
			"nodes that will not return. Start nodes without a keyring file with `keyring_file`. " +
			"Then apply again. "
		if risks.Command == api.CommandRemoveKey {
			// Setting require_all would not help: a key that is being replaced keeps its old value.
			return hint + "To ignore these nodes, run `" +
				suggest.Command("gossip keys -force -remove KEY") + "` first."
		}
		return hint + "To ignore these nodes, set `require_all = false`."
	case errors.As(e.Err, &nodes):
		return "Check these nodes with `" + suggest.Command("gossip members") + "` and `" +
			suggest.Command("gossip keys -list") + "`, and apply " +
			"again. Completed changes are kept."
	case errors.Is(e.Err, ErrEncryptionOff):
		return "Start the agents with a key: set `encrypt` or `keyring_file` in their " +
			"configuration."
	case errors.Is(e.Err, ErrUnsupported):
		return "Serf agents do not support this. Set `address` to a " +
			"gossip agent, or remove the argument that requires it. The attribute " +
			"`features` of the data source gossip_agent lists what an agent supports."
	case errors.Is(e.Err, ErrUnknownAddress):
		return "The address of the agent depends on a resource that does not exist yet. Create " +
			"this resource first with `terraform apply -target=...`, or add `depends_on` to the " +
			"data source, so that it is read during apply."
	case errors.Is(e.Err, context.Canceled):
		return "The run was interrupted."
	case errors.As(e.Err, &waiting), errors.Is(e.Err, api.ErrTokenUnchecked):
		return "Run `" + suggest.Command("gossip doctor") +
			"` on the host of the agent. If its cluster only needs more time, increase " +
			"`timeouts`. If a gossip_join or gossip_cluster gives the agent its cluster, add that resource to `depends_on`."
	case errors.As(e.Err, &early):
		return "The agent is not ready. If a gossip_join of this configuration joins it, add that resource to " +
			"`depends_on`, and check what this block has changed before the join. To make a data source wait for " +
			"an agent that still boots, set `timeouts`."
	case errors.Is(e.Err, ErrNotTried):
		return "The provider tries `addresses` one at a time, each for up to `request_timeout`. Remove the silent " +
			"addresses, or list them last. Or lower `request_timeout`, or increase `timeouts`."
	case errors.Is(e.Err, client.ErrAuth) && strings.Contains(e.Addr, "ssh://"):
		return "Without a token, the SSH user must be in the `admin_group` of the agent. After `gossip init` or `gossip join`, " +
			"that is the group gossip: run `sudo usermod -aG gossip USER` on that host. Or set `token` in the provider block, " +
			"or GOSSIP_RPC_AUTH, to a token whose level and scope allow the request. `" +
			suggest.Command("gossip token ls") + "` shows them."
	case errors.Is(e.Err, client.ErrAuth):
		return "Set `token` in the provider block, or GOSSIP_RPC_AUTH, to the `rpc_auth` of the " +
			"agent, or to a token whose level and scope allow the request. `" +
			suggest.Command("gossip token ls") + "` shows them. " +
			"Events, for example, require the level operate."
	case errors.As(e.Err, &refusal):
		return "The agent rejected the request."
	case errors.Is(e.Err, context.DeadlineExceeded):
		return "The agent did not respond in time. Check the agent, or increase `timeouts` or " +
			"`request_timeout`."
	case e.Permanent():
		return "" // the advice below is for network errors
	case strings.Contains(e.Addr, "ssh://"):
		return "Check that `ssh -o BatchMode=yes` can log in there: the host key must be known, and a key " +
			"with a passphrase must be in ssh-agent. The server must forward TCP, and the agent must " +
			"listen on " + api.DefaultAddr + "."
	default:
		return "Check that the agent is running, and that `address` in the provider block (or " +
			"GOSSIP_RPC_ADDR) is its RPC address and can be reached from this machine."
	}
}
