package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cluster/advertise"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/internal/nodedir"
	"github.com/gossip/gossip/agent/internal/system/localuser"
	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/agent/x/textfile"
)

const (
	packageConfigDir = "/etc/gossip/agent.d"
	packageDataDir   = "/var/lib/gossip"
	// account is the user of the service, and the group of operators.
	account = "gossip"
	// settingsFile is read first, so that all other files override it.
	settingsFile = "00-cluster.hcl"
)

// host has the facts about this host: its settings, files, addresses and service. They are
// read once, so that a command can make all checks before its first change.
type host struct {
	cfg     config.Config     // of the files
	origins map[string]string // file and line of each setting
	paths   paths
	// settings is the text of paths.settings; "" if there is none.
	settings string
	stored   *invitation.Invitation // the one that the host has; nil if none applies
	// foreignOwner means that the agent may be unable to read the invitation, as after a copy of the directory.
	foreignOwner bool
	founderMark  string // the store ID in nodedir.FounderFile; "" without that file
	agentHasRun  bool   // an agent has run in the data directory

	keyring keyringState
	keys    [][]byte // of a keyring that matches, the primary first

	node       string
	bind       netip.AddrPort        // with the options
	advertise  netip.AddrPort        // with the options; invalid if the agent chooses
	candidates []netip.Addr          // the addresses that the agent could advertise
	templates  map[netip.Addr]string // see advertise.Templates
	operators  string                // the value for admin_group; "" if the system does not support it

	manager   manager
	installer installer // the same as manager, or nil for systemd
	service   service
	status    status        // of the agent, if the service runs
	agent     client.Config // see also connection
	dnsUnit   string        // the text of the unit for Options.DNS
}

type paths struct{ settings, invitation, dataDir, keyring, founderMark, moveMark string }

// keyringState is how the keyring relates to the key of an invitation.
type keyringState int

const (
	keyringFree    keyringState = iota // missing, or never used
	keyringMatches                     // it has the key, or has had it
	keyringForeign                     // an agent has used it, and it has never had the key
)

// locate makes o.DataDir and o.ConfigDir absolute, and checks that this host can start the service.
func (o *Options) locate() (err error) {
	if o.Service && o.installer == nil {
		if o.installer, err = systemInstaller(); err != nil {
			return err
		}
	}
	if o.installer != nil {
		return o.locateInstalled()
	}

	files := "add -no-start to only write the files, and then run '" +
		suggest.Command("gossip agent -config-dir DIR") + "'"
	switch {
	case o.NoStart && o.DNS:
		return errors.New("-dns needs a running agent, so it does not work with -no-start")
	case !o.NoStart && (runtime.GOOS == "windows" || runtime.GOOS == "darwin"):
		return errors.New("systemd does not run on this host; use -service with '" +
			suggest.Command("gossip init") + "' or '" + suggest.Command("gossip join") + "', or " + files)
	case !o.NoStart && !hasSystemd():
		return errors.New("systemd does not run on this host; " + files)
	case !o.NoStart && os.Geteuid() != 0:
		return errors.New("only root can set up the service; use sudo, or " + files)
	case o.ConfigDir == "" && runtime.GOOS == "windows":
		return errors.New("name the directory for the settings with -config-dir, or use -service with init, join or restore")
	}

	if o.DataDir != "" {
		if o.DataDir, err = filepath.Abs(o.DataDir); err != nil {
			return err
		}
	}
	o.ConfigDir, err = filepath.Abs(cmp.Or(o.ConfigDir, packageConfigDir))
	return err
}

// inspect collects the facts about this host, except for the state of the keyring, which depends on
// the invitation. With NoStart, it asks neither the service manager nor the agent.
func inspect(ctx context.Context, opts Options) (h host, err error) {
	var dirs []string
	if _, err := os.Stat(opts.ConfigDir); !errors.Is(err, fs.ErrNotExist) {
		dirs = []string{opts.ConfigDir}
	}
	if h.cfg, h.origins, err = config.LoadOrigins(dirs...); err != nil {
		return h, fmt.Errorf("correct the settings first: %w", err)
	}

	h.manager = systemd{}
	if opts.installer != nil {
		h.manager = opts.installer
		h.installer = opts.installer
		if err := h.checkInstalledPaths(); err != nil {
			return h, err
		}
	}

	if err := h.findPaths(opts); err != nil {
		return h, err
	}
	if err := h.readFiles(opts); err != nil {
		return h, WithSudo(err)
	}
	if err := h.readAddresses(ctx, opts); err != nil {
		return h, err
	}

	// Choose the group whose users may operate the cluster.
	if localuser.Supported && h.installer == nil {
		h.operators = "0" // root's group, which need not have a name
		if _, err := user.LookupGroup(account); err == nil {
			h.operators = account
		}
	}

	if opts.NoStart {
		return h, nil
	}
	if h.installer != nil {
		h.service, err = h.installer.state(ctx)
	} else {
		h.service, err = readService(ctx, opts.ConfigDir, h.paths.dataDir)
	}
	if err != nil {
		return h, err
	}
	if h.service.active {
		h.status, _ = askAgent(ctx, h.connection()) // an agent that does not answer is not ready
	}
	if opts.DNS {
		h.dnsUnit, err = resolverUnit(ctx, h.cfg)
	}
	return h, err
}

// chooseDataDir returns the data directory from the settings, or else from -data-dir. The default is
// the directory of the installed package, or with NoStart the user's own directory.
func (h *host) chooseDataDir(opts Options) (string, error) {
	switch {
	case h.cfg.DataDirSet && h.cfg.DataDir == "":
		return "", fmt.Errorf("an invited agent needs a data directory, but data_dir is empty in %s", h.origins["data_dir"])
	case h.cfg.DataDirSet:
		return h.cfg.DataDir, nil
	case opts.DataDir != "":
		return opts.DataDir, nil
	case !opts.NoStart:
		return packageDataDir, nil
	}

	if dir := config.DefaultDataDir(); dir != "" {
		return dir, nil
	}
	return "", errors.New("this user has no home directory; name the data directory with -data-dir")
}

// findPaths sets h.paths, the places of the files that the command reads and writes.
func (h *host) findPaths(opts Options) error {
	dataDir, err := h.chooseDataDir(opts)
	if err != nil {
		return err
	}
	if abs, _ := filepath.Abs(dataDir); opts.DataDir != "" && !samePath(abs, opts.DataDir) {
		return fmt.Errorf("-data-dir contradicts data_dir = %q in %s; remove one of them", dataDir, h.origins["data_dir"])
	}

	h.paths = paths{
		settings:    filepath.Join(opts.ConfigDir, settingsFile),
		invitation:  cmp.Or(h.cfg.InvitationFile, filepath.Join(opts.ConfigDir, "invitation")),
		dataDir:     dataDir,
		keyring:     cmp.Or(h.cfg.KeyringFile, filepath.Join(dataDir, config.KeyringName)),
		founderMark: filepath.Join(dataDir, nodedir.FounderFile),
		moveMark:    filepath.Join(dataDir, nodedir.MoveFile),
	}

	// The service does not run in the working directory of this command.
	pathSettings := []setting{
		{"data_dir", dataDir},
		{"keyring_file", h.paths.keyring},
		{"invitation_file", h.paths.invitation},
	}
	for _, s := range pathSettings {
		if !opts.NoStart && !filepath.IsAbs(s.value) {
			return fmt.Errorf("%s in %s must be an absolute path", s.key, h.origins[s.key])
		}
	}
	return nil
}

// readFiles reads what earlier runs have left: the settings, the founder's mark and the invitation.
// Each may be missing.
func (h *host) readFiles(opts Options) (err error) {
	if h.settings, err = ReadOptional(h.paths.settings); err != nil {
		return err
	}
	if h.founderMark, err = ReadOptional(h.paths.founderMark); err != nil {
		return err
	}
	h.founderMark = strings.TrimSpace(h.founderMark)
	h.agentHasRun = nodedir.Used(h.paths.dataDir)

	text, err := ReadOptional(h.paths.invitation)
	if err != nil || text == "" {
		return err
	}

	// If the directory was copied, the invitation may have an owner that keeps the agent from reading it.
	if info, err := os.Lstat(h.paths.invitation); err == nil && info.Mode().IsRegular() {
		agent := agentOwner(h.paths.dataDir)
		h.foreignOwner = !h.agentHasRun && agent.known && ownerOf(info).uid != agent.uid
	}

	inv, err := invitation.Parse(text)
	if err != nil {
		opts.Note(fmt.Sprintf("%s is damaged, and is not used.", h.paths.invitation))
		return nil //nolint:nilerr // the keyring decides whether the host belongs to a cluster
	}

	// Ignore an invitation that the agent has run without: the host is not in that cluster. The
	// exception is a founder's mark for the same cluster, left by an Init that was killed before it
	// could add invitation_file to the settings.
	ranWithoutIt := h.agentHasRun && h.cfg.InvitationFile == ""
	if !ranWithoutIt || h.founderMark == inv.Store {
		h.stored = &inv
	}
	return nil
}

// ReadOptional returns the text of a file, or "" if there is none.
func ReadOptional(path string) (string, error) {
	text, err := textfile.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// readAddresses finds the node name and the addresses that the agent will have, and how to reach
// its RPC server. The options override the settings.
func (h *host) readAddresses(ctx context.Context, opts Options) (err error) {
	cfg := h.cfg
	cfg.Bind = cmp.Or(opts.Bind, cfg.Bind)
	cfg.Advertise = cmp.Or(opts.Advertise, cfg.Advertise)
	addrs, err := cfg.Addresses(ctx)
	if err != nil {
		return err
	}
	h.bind = addrs.Bind
	h.advertise = addrs.Advertise
	if !h.advertise.IsValid() && !h.bind.Addr().IsUnspecified() {
		h.advertise = h.bind
	}

	h.agent = client.Config{Addr: addrs.RPC, AuthKey: cmp.Or(string(cfg.RPCAuth), opts.Token)}
	if !strings.HasPrefix(addrs.RPC, "unix://") {
		if h.agent.Addr, err = config.Reachable(addrs.RPC); err != nil {
			return err
		}
	}

	h.node = cmp.Or(opts.Node, cfg.NodeName)
	if h.node == "" {
		if h.node, err = os.Hostname(); err != nil {
			return fmt.Errorf("cannot read the host name (set a name with -node): %w", err)
		}
	}

	if h.templates, err = advertise.Templates(); err != nil {
		return err
	}
	h.candidates, err = advertise.Candidates()
	return err
}

// readKeyring compares the keyring with the key of an invitation, and sets h.keyring. If they
// match, it also sets h.keys. A keyring that may be replaced stays keyringFree.
func (h *host) readKeyring(inv invitation.Invitation, opts Options) error {
	replace, err := keyfile.Check(h.paths.keyring, h.paths.dataDir, inv.Key)

	// Configuration management may run the command with an old invitation, whose key was rotated
	// out before this host joined. Unless the user asks for a move, that counts as a match if the
	// store ID shows the same cluster, and the agent has peers, which shows that its keys work.
	sameStore := h.stored != nil && h.stored.Store == inv.Store
	provenMember := sameStore && h.status.connected()
	if errors.Is(err, keyfile.ErrOtherCluster) && provenMember && !opts.Move {
		err = nil
	}

	switch {
	case errors.Is(err, keyfile.ErrOtherCluster):
		h.keyring = keyringForeign
	case errors.Is(err, keyfile.ErrDamaged):
		return fmt.Errorf("%s is empty or damaged; delete it, and run the command again", h.paths.keyring)
	case err != nil:
		return WithSudo(err)
	case !replace:
		h.keyring = keyringMatches
		h.keys, err = keyfile.Read(h.paths.keyring)
		return err
	}
	return nil
}

// WithSudo adds a hint to an error about permissions, unless this process runs as root.
func WithSudo(err error) error {
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() > 0 {
		return fmt.Errorf("%w; use sudo, or name other directories with -config-dir and -data-dir", err)
	}
	return err
}
