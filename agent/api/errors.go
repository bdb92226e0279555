package api

// ProtocolError is an error in ResponseHeader.Error. The texts are part of the protocol (Serf
// reference 4.2 to 4.5), because clients compare them.
type ProtocolError string

// Error returns the text.
func (e ProtocolError) Error() string { return string(e) }

// Errors of the protocol itself. Commands have further ones, such as the limits of Serf reference
// 2.6.
const (
	ErrHandshakeRequired  ProtocolError = "Handshake required"           // and the agent closes the connection
	ErrHandshakeDone      ProtocolError = "Handshake already performed"  //
	ErrUnsupportedVersion ProtocolError = "Unsupported IPC version"      //
	ErrAuthRequired       ProtocolError = "Authentication required"      // never followed by a body
	ErrInvalidToken       ProtocolError = "Invalid authentication token" //
	ErrUnsupportedCommand ProtocolError = "Unsupported command"          // and the agent closes the connection
	ErrInvalidFilter      ProtocolError = "Invalid event filter"
	ErrStreamExists       ProtocolError = "Stream with given sequence exists"
	ErrMonitorExists      ProtocolError = "Monitor already exists"
	ErrNoSuchQuery        ProtocolError = "No pending queries matching ID"
	ErrReservedQuery      ProtocolError = "Queries cannot contain the '_serf_' prefix"
	// ErrWriteRate rejects writes to the key-value store above kv_write_rate.
	ErrWriteRate ProtocolError = "too many writes; wait and try again, write less often, or raise kv_write_rate"
	// ErrProtected begins the error of a write that would change a protected key.
	ErrProtected ProtocolError = "only rollouts may change a protected key"
	// ErrUncopied is in the error of a change that has taken effect, but that no other member is known
	// to have. See KVWriteResponse.Uncopied.
	ErrUncopied ProtocolError = "the change is saved only here, and is lost if this host does not reach its cluster again"
)
