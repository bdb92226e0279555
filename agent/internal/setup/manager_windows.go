package setup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
	"unicode/utf16"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"
	"golang.org/x/sys/windows/svc/mgr"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/osservice"
)

const (
	// serviceAccount is a virtual account. It has no password, and no other service shares it.
	serviceAccount = `NT SERVICE\` + osservice.Name
	eventSourceKey = `SYSTEM\CurrentControlSet\Services\EventLog\Application\` + osservice.Name
)

// scm is the installer of Windows, which calls the service control manager. Its files and their
// rights are in manager_rights_windows.go.
type scm struct{ places osservice.Paths }

// systemInstaller returns the installer of this system.
func systemInstaller() (installer, error) {
	paths, err := osservice.SystemPaths()
	return scm{places: paths}, err
}

func (m scm) paths() osservice.Paths { return m.places }

func (scm) checkRights() error {
	control, err := mgr.Connect()
	if errors.Is(err, windows.ERROR_ACCESS_DENIED) {
		return errors.New(`only an administrator can set up the service; open the terminal with "Run as administrator"`)
	}
	if err != nil {
		return fmt.Errorf("cannot reach the service control manager: %w", err)
	}
	return control.Disconnect()
}

// withService opens the service for one step. An open handle would delay its deletion.
func withService(verb string, access uint32, step func(*mgr.Service) error) error {
	control, err := windows.OpenSCManager(nil, nil, windows.SC_MANAGER_CONNECT)
	if err != nil {
		return fmt.Errorf("cannot reach the service control manager: %w", err)
	}
	defer func() { _ = windows.CloseServiceHandle(control) }()

	handle, err := windows.OpenService(control, windows.StringToUTF16Ptr(osservice.Name), access)
	if err == nil {
		defer func() { _ = windows.CloseServiceHandle(handle) }()
		err = step(&mgr.Service{Name: osservice.Name, Handle: handle})
	}
	if err != nil {
		return fmt.Errorf("cannot %s the service %s: %w", verb, osservice.Name, err)
	}
	return nil
}

// queryConfig returns the basic settings. Service.Config also asks for some that Wine lacks.
func queryConfig(s *mgr.Service) (*windows.QUERY_SERVICE_CONFIG, error) {
	const maxSize = 8 << 10 // as documented for QueryServiceConfig
	var needed uint32
	buffer := make([]byte, maxSize)
	cfg := (*windows.QUERY_SERVICE_CONFIG)(unsafe.Pointer(&buffer[0]))
	return cfg, windows.QueryServiceConfig(s.Handle, cfg, maxSize, &needed)
}

func (m scm) state(context.Context) (state service, err error) {
	err = withService("read", windows.SERVICE_QUERY_CONFIG|windows.SERVICE_QUERY_STATUS, func(s *mgr.Service) error {
		cfg, err := queryConfig(s)
		if err != nil {
			return err
		}
		status, err := s.Query()
		state = service{
			active:  status.State == svc.Running || status.State == svc.StartPending,
			enabled: cfg.StartType == mgr.StartAutomatic,
			foreign: !m.isOwnCommand(windows.UTF16PtrToString(cfg.BinaryPathName)),
		}
		return err
	})
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return service{missing: true}, nil
	}
	return state, err
}

func (m scm) isOwnCommand(line string) bool {
	args, err := windows.DecomposeCommandLine(line)
	if err != nil || len(args) == 0 {
		return false
	}
	return samePath(args[0], m.places.Program) && slices.Equal(args[1:], m.places.Args())
}

// register leaves a service that starts only on demand, and that Windows does not restart. So an
// agent that fails at its first start stays down for the undo. enable adds the rest.
func (m scm) register(log *undoLog) error {
	if err := addEventSource(log); err != nil {
		return fmt.Errorf("cannot register with the event log: %w", err)
	}
	if err := m.create(log); err != nil {
		return fmt.Errorf("cannot create the service %s: %w", osservice.Name, err)
	}

	return withService("configure", windows.SERVICE_ALL_ACCESS, func(s *mgr.Service) error {
		// SERVICE_PRESHUTDOWN_INFO
		timeout := struct{ millis uint32 }{uint32(osservice.ShutdownTimeout.Milliseconds())}
		err := windows.ChangeServiceConfig2(s.Handle, windows.SERVICE_CONFIG_PRESHUTDOWN_INFO, (*byte)(unsafe.Pointer(&timeout)))
		if err != nil {
			return err
		}
		if err := dropPrivileges(s); err != nil {
			return err
		}
		return changeStartType(s, mgr.StartManual, log) // an existing service may be disabled
	})
}

// addEventSource lets the Event Viewer show the agent's lines as they are. It keeps an existing
// source, such as one that the user has created.
func addEventSource(log *undoLog) error {
	if key, err := registry.OpenKey(registry.LOCAL_MACHINE, eventSourceKey, registry.QUERY_VALUE); err == nil {
		return key.Close()
	}
	if err := eventlog.InstallAsEventCreate(osservice.Name, eventlog.Error|eventlog.Warning|eventlog.Info); err != nil {
		return err
	}
	*log = append(*log, func() error { return eventlog.Remove(osservice.Name) })
	return nil
}

// create creates the service, unless it exists.
func (m scm) create(log *undoLog) error {
	control, err := mgr.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = control.Disconnect() }()

	// CreateService quotes each part that has a space. It passes no password, as a virtual account
	// requires.
	s, err := control.CreateService(osservice.Name, m.places.Program, mgr.Config{
		DisplayName:      "gossip agent",
		Description:      "Makes this host a member of a gossip cluster.",
		ServiceStartName: serviceAccount,
		StartType:        mgr.StartManual,
		ErrorControl:     mgr.ErrorNormal,
	}, m.places.Args()...)
	switch {
	case errors.Is(err, windows.ERROR_SERVICE_EXISTS):
		return nil
	case errors.Is(err, windows.ERROR_SERVICE_MARKED_FOR_DELETE):
		return errors.New("its deletion is pending; close the programs that show services, or restart the host")
	case err != nil:
		return err
	}

	*log = append(*log, func() error { return withService("delete", windows.DELETE, (*mgr.Service).Delete) })
	return s.Close()
}

// dropPrivileges leaves the service only the privilege that each process has. By default, a service
// may impersonate other accounts, and so could gain the right to replace its program.
func dropPrivileges(s *mgr.Service) error {
	// SERVICE_REQUIRED_PRIVILEGES_INFO has a list of strings that ends with an empty one.
	names := utf16.Encode([]rune("SeChangeNotifyPrivilege\x00\x00"))
	info := struct{ names *uint16 }{&names[0]}
	err := windows.ChangeServiceConfig2(s.Handle, windows.SERVICE_CONFIG_REQUIRED_PRIVILEGES_INFO, (*byte)(unsafe.Pointer(&info)))
	return unlessUnknownSetting(err)
}

// unlessUnknownSetting drops the error for a setting that Wine lacks. Each supported Windows has it.
func unlessUnknownSetting(err error) error {
	if errors.Is(err, windows.ERROR_INVALID_LEVEL) {
		return nil
	}
	return err
}

func changeStartType(s *mgr.Service, startType uint32, log *undoLog) error {
	set := func(s *mgr.Service, startType uint32) error {
		const keep = windows.SERVICE_NO_CHANGE
		return windows.ChangeServiceConfig(s.Handle, keep, startType, keep, nil, nil, nil, nil, nil, nil, nil)
	}

	old, err := queryConfig(s)
	if err != nil {
		return err
	}
	if err := set(s, startType); err != nil {
		return err
	}
	*log = append(*log, func() error {
		return withService("configure", windows.SERVICE_CHANGE_CONFIG, func(s *mgr.Service) error { return set(s, old.StartType) })
	})
	return nil
}

// enable sets the start type last, because a later run takes it as the sign of a complete service.
func (scm) enable(_ context.Context, log *undoLog) error {
	return withService("enable", windows.SERVICE_ALL_ACCESS, func(s *mgr.Service) error {
		// Windows repeats the last action without end. The cause, such as a missing address, may go away.
		const resetSeconds = 60
		restarts := []mgr.RecoveryAction{
			{Type: mgr.ServiceRestart, Delay: time.Second},
			{Type: mgr.ServiceRestart, Delay: 5 * time.Second},
		}
		if err := s.SetRecoveryActions(restarts, resetSeconds); err != nil {
			return err
		}
		if err := unlessUnknownSetting(s.SetRecoveryActionsOnNonCrashFailures(true)); err != nil {
			return err
		}
		return changeStartType(s, mgr.StartAutomatic, log)
	})
}

func (m scm) start(ctx context.Context) error {
	// A stop does not cancel the restart after a failure. So an agent may run with the old files.
	if err := m.stop(ctx); err != nil {
		return err
	}

	return withService("start", windows.SERVICE_START|windows.SERVICE_QUERY_STATUS, func(s *mgr.Service) error {
		if err := s.Start(); err != nil && !errors.Is(err, windows.ERROR_SERVICE_ALREADY_RUNNING) {
			return err
		}
		_, err := awaitState(ctx, s, svc.Running, svc.Stopped)
		return err
	})
}

func (scm) stop(ctx context.Context) error {
	err := withService("stop", windows.SERVICE_STOP|windows.SERVICE_QUERY_STATUS, func(s *mgr.Service) error {
		// A service accepts no request while it starts or stops.
		if state, err := awaitState(ctx, s, svc.Running, svc.Stopped); err != nil || state == svc.Stopped {
			return err
		}

		_, requestErr := s.Control(svc.Stop)
		if errors.Is(requestErr, windows.ERROR_DEPENDENT_SERVICES_RUNNING) {
			return errors.New("other services depend on it; stop them first")
		}

		// The request also fails if the agent is just ending, as after a leave. So the state decides.
		if _, err := awaitState(ctx, s, svc.Stopped); err != nil {
			return errors.Join(requestErr, err)
		}
		return nil
	})
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return nil
	}
	return err
}

// awaitState waits until the service has one of the states, and returns it.
func awaitState(ctx context.Context, s *mgr.Service, states ...svc.State) (svc.State, error) {
	ctx, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()

	for {
		status, err := s.Query()
		if err != nil || slices.Contains(states, status.State) {
			return status.State, err
		}
		if life.Sleep(ctx, AskPause) != nil {
			return status.State, fmt.Errorf("its process %d does not respond", status.ProcessId)
		}
	}
}

func (m scm) startError(_ context.Context, _ time.Time, cause error) error {
	switch {
	case errors.Is(cause, errEnded):
		return fmt.Errorf("the agent does not start; see %s", m.logHint())
	case errors.Is(cause, windows.ERROR_SERVICE_LOGON_FAILED):
		return errors.New(`the service cannot log on; grant NT SERVICE\ALL SERVICES the right "Log on as a service"`)
	}
	return fmt.Errorf("the agent does not start (%w); see the System log, and %s", cause, m.logHint())
}

func (scm) logHint() string { return "the source gossip in the Application log of the Event Viewer" }

func (m scm) firewallHint() string {
	return `With their network as remoteip, run: netsh advfirewall firewall add rule name=gossip dir=in action=allow ` +
		`program="` + m.places.Program + `" remoteip=localsubnet`
}

// resolverHint names port 53, because Windows asks no other.
func (scm) resolverHint(zone string, dns netip.AddrPort) string {
	return fmt.Sprintf("dns_addr must include %s. Then run in PowerShell: Add-DnsClientNrptRule -Namespace .%s -NameServers %s",
		netip.AddrPortFrom(dns.Addr(), 53), zone, dns.Addr())
}

func (scm) manual() string { return "docs/reference/agent/windows.md" }
