package nginx

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/lbsync/internal/command"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// versionLimit is the time limit for programs that answer at once.
const versionLimit = 10 * time.Second

// CheckAlone checks a new file in an otherwise empty configuration. section is config.SectionHTTP
// or SectionStream.
func CheckAlone(ctx context.Context, limit time.Duration, section, candidate string) error {
	dir, err := os.MkdirTemp("", "gossip-lbsync-nginx-*")
	if err != nil {
		return fmt.Errorf("nginx check: %w", err)
	}
	defer func() { _ = os.RemoveAll(dir) }()

	candidate, err = filepath.Abs(candidate)
	if err != nil {
		return fmt.Errorf("nginx check: %w", err)
	}
	module := ""
	if section == config.SectionStream {
		module = installedBuild(ctx).streamModule
	}
	main := filepath.Join(dir, "nginx.conf")
	if err := os.WriteFile(main, []byte(wrapper(dir, section, module, candidate)), 0o600); err != nil {
		return fmt.Errorf("nginx check: %w", err)
	}

	_, err = command.Run(ctx, limit, []string{"nginx", "-t", "-q", "-p", dir, "-c", main})
	return err
}

// wrapper returns the smallest configuration that includes the file. All paths that nginx writes to
// are in dir, so that any user can run the check.
func wrapper(dir, section, module, candidate string) string {
	var b strings.Builder
	if module != "" {
		fmt.Fprintf(&b, "load_module %s;\n", quote(module))
	}
	fmt.Fprintf(&b, "pid %s;\nerror_log stderr;\nevents {}\n%s {\n", quote(filepath.Join(dir, "pid")), section)
	if section == config.SectionHTTP {
		b.WriteString("    access_log off;\n")
		for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			fmt.Fprintf(&b, "    %s_temp_path %s;\n", kind, quote(filepath.Join(dir, kind)))
		}
	}
	fmt.Fprintf(&b, "    include %s;\n}\n", quote(candidate))
	return b.String()
}

// quote formats a path as one word for nginx. A dollar sign needs no escape in paths.
func quote(path string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(path) + `"`
}

// errNoMount means that the new file could not be mounted over the old one.
var errNoMount = errors.New("the new file cannot be mounted over the old one; that requires root")

// mountScript mounts the new file over the old one, and runs the rest of its arguments. If there is
// no old file, it mounts a copy of the directory with the new file. It exits with 99 if it cannot
// mount.
const mountScript = `candidate=$1 dest=$2 copy=$3; shift 3
if [ -e "$dest" ]; then
	mount --bind "$candidate" "$dest" || exit 99
else
	cp -a "${dest%/*}/." "$copy" && cp "$candidate" "$copy/${dest##*/}" && mount --bind "$copy" "${dest%/*}" || exit 99
fi
exec "$@"`

// CheckMounted checks the whole configuration of nginx with the new file in the place of dest. The
// file is mounted there in a mount namespace, so that only the check sees it. An empty main means
// the default of nginx.
func CheckMounted(ctx context.Context, limit time.Duration, main, dest, candidate string) error {
	copied, err := os.MkdirTemp("", "gossip-lbsync-nginx-*")
	if err != nil {
		return fmt.Errorf("nginx check: %w", err)
	}
	defer func() { _ = os.RemoveAll(copied) }()

	argv := []string{"unshare", "-m", "--", "sh", "-c", mountScript, "sh", candidate, dest, copied}
	argv = append(argv, DefaultInstalled(main)...)
	_, err = command.Environment{Variables: os.Environ(), Name: "nginx"}.Run(ctx, limit, argv)
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == 99 {
		return fmt.Errorf("%w: %w", errNoMount, err)
	}
	return err
}

// checkIncluded returns an error if nginx does not read dest: it would then accept any content
// there.
func checkIncluded(ctx context.Context, limit time.Duration, main, dest string) error {
	bad, err := os.CreateTemp("", "gossip-lbsync-nginx-*")
	if err != nil {
		return fmt.Errorf("nginx check: %w", err)
	}
	defer func() { _ = os.Remove(bad.Name()) }()
	_, err = bad.WriteString("this_is_not_a_directive;\n")
	if err := errors.Join(err, bad.Close()); err != nil {
		return fmt.Errorf("nginx check: %w", err)
	}

	if err := CheckMounted(ctx, limit, main, dest, bad.Name()); err != nil {
		return nil // nginx rejects the invalid content, so it reads dest
	}
	if main == "" {
		main = installedBuild(ctx).main
	}
	return fmt.Errorf("nginx does not read %s; include it in the section for it in %s", dest, main)
}

// mountable reports whether this process may create mount namespaces.
var mountable = sync.OnceValue(func() bool {
	_, err := command.Run(context.Background(), versionLimit, []string{"unshare", "-m", "--", "sh", "-c", "command -v mount"})
	return err == nil
})

// DefaultInstalled returns the command that checks the whole configuration. An empty main means the
// default of nginx.
func DefaultInstalled(main string) []string {
	argv := []string{"nginx", "-t", "-q"}
	if main != "" {
		argv = append(argv, "-c", main)
	}
	return argv
}

// build has the options with which nginx was built.
type build struct {
	version      string
	main         string // path of the main configuration
	errorLog     string
	streamModule string // module for the stream section; empty if it is built in or missing
}

// installedBuild returns the options of the installed nginx; empty if they are unknown.
func installedBuild(ctx context.Context) build {
	out, err := command.Run(ctx, versionLimit, []string{"nginx", "-V"})
	if err != nil {
		return build{}
	}
	return parseBuild(out)
}

var (
	versionPattern = regexp.MustCompile(`nginx version: \S+/(\S+)`)
	optionPattern  = regexp.MustCompile(`--([a-z-]+)=(\S+)`)
)

// parseBuild parses the output of "nginx -V".
func parseBuild(text string) build {
	var b build
	if m := versionPattern.FindStringSubmatch(text); m != nil {
		b.version = m[1]
	}
	options := map[string]string{}
	for _, m := range optionPattern.FindAllStringSubmatch(text, -1) {
		options[m[1]] = m[2]
	}
	b.main = options["conf-path"]
	b.errorLog = options["error-log-path"]
	if options["with-stream"] == "dynamic" {
		path := filepath.Join(options["modules-path"], "ngx_stream_module.so")
		if _, err := os.Stat(path); err == nil {
			b.streamModule = path
		}
	}
	return b
}
