package cli

import (
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// ErrFormat means that a reply has an unknown format.
var ErrFormat = errors.New("haproxy's answer has an unknown form")

// Bits of ServerState.Admin. A server that is `disabled` in the configuration keeps that bit after
// it was enabled, so test the bits instead of comparing values.
const (
	AdminMaint = 0x01               // put in maintenance
	AdminDrain = 0x08               // drained
	adminOther = 0x02 | 0x20 | 0x40 // in maintenance for another reason
)

// ServerState is a row of `show servers state`.
type ServerState struct {
	Backend, Name string
	BackendID     int
	ID            uint32
	Addr          netip.AddrPort // the zero value if it has no IP address
	Op            int            // 0 down, 1 starting, 2 running, 3 stopping
	Admin         int
	Weight        int // in use
	Initial       int // configured
	// Check has the bits of the state of its health check. CheckResult is the latest result.
	Check, CheckResult int
	// Agent has the bits of the state of its agent check.
	Agent int
}

const (
	checkEnabled = 0x04 // bit of ServerState.Check and Agent
	checkFailed  = 2    // lowest ServerState.CheckResult that is a result
)

// Watched reports whether the server is checked.
func (s ServerState) Watched() bool { return s.Check&checkEnabled != 0 }

// AgentChecked reports whether an agent check runs for the server.
func (s ServerState) AgentChecked() bool { return s.Agent&checkEnabled != 0 }

// HealthKnown reports whether there is a result of a check.
func (s ServerState) HealthKnown() bool { return s.Watched() && s.CheckResult >= checkFailed }

// Up reports whether the server is healthy.
func (s ServerState) Up() bool { return s.Op != 0 && !s.Stopping() }

// Stopping reports whether a check has asked HAProxy to send no new clients to the server
// (http-check disable-on-404). Clients that a cookie sends there still reach it.
func (s ServerState) Stopping() bool { return s.Op == 3 }

// InMaint reports whether the server is in maintenance for any reason.
func (s ServerState) InMaint() bool { return s.Admin&(AdminMaint|adminOther) != 0 }

// Draining reports whether the server drains.
func (s ServerState) Draining() bool { return s.Admin&AdminDrain != 0 }

// row is a line of a table.
type row struct {
	columns map[string]int // index by name
	fields  []string
}

// parseTable parses a table: a header that begins with "# ", and rows that may be shorter than it.
// It fails if one of the columns is missing. split appends the fields of a line to a list, and command
// is for errors. Each row is valid only until the next one, which reuses its list.
func parseTable(command, text string, split splitter, columns ...string) (iter.Seq[row], error) {
	first, rest, _ := strings.Cut(text, "\n")
	names, ok := strings.CutPrefix(first, "# ")
	if !ok {
		return nil, fmt.Errorf("%w: %s begins with %.40q", ErrFormat, command, first)
	}

	index := columnIndex(command, strings.TrimSpace(names), split)
	for _, name := range columns {
		if _, ok := index[name]; !ok {
			return nil, fmt.Errorf("%w: %s has no column %s", ErrFormat, command, name)
		}
	}

	rows := func(yield func(row) bool) {
		fields := make([]string, 0, len(index)+1)
		for line := range strings.Lines(rest) {
			line = strings.TrimSpace(line)
			if line == "" {
				continue
			}
			fields = split(fields[:0], line)
			if !yield(row{index, fields}) {
				return
			}
		}
	}
	return rows, nil
}

// header is the first line of a table.
type header struct {
	text  string
	index map[string]int // the first position of each name
}

// lastHeaders has the last header of each command, because the reply for each backend repeats it. That
// of "show stat" has 200 columns.
var lastHeaders sync.Map

// columnIndex returns header.index for a text. The caller must not change it.
func columnIndex(command, text string, split splitter) map[string]int {
	if last, ok := lastHeaders.Load(command); ok && last.(header).text == text {
		return last.(header).index
	}

	h := header{text: strings.Clone(text), index: map[string]int{}} // the clone frees the rest of the reply
	for i, name := range slices.Backward(split(nil, h.text)) {
		h.index[name] = i
	}
	lastHeaders.Store(command, h)
	return h.index
}

type splitter func(fields []string, line string) []string

func splitWords(fields []string, line string) []string {
	return slices.AppendSeq(fields, strings.FieldsSeq(line))
}

// get returns a field; empty if it is missing.
func (r row) get(column string) string {
	if i, ok := r.columns[column]; ok && i < len(r.fields) {
		return r.fields[i]
	}
	return ""
}

func (r row) number(column string) int {
	return int(r.counter(column))
}

// counter returns the number in a field. Empty and "-" are 0.
func (r row) counter(column string) int64 {
	text := r.get(column)
	if text == "" {
		return 0 // it is common, and ParseInt would allocate an error
	}
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// ParseServersState parses `show servers state`. The first line is the version of the format.
func ParseServersState(reply string) ([]ServerState, error) {
	version, rest, _ := strings.Cut(reply, "\n")
	if strings.TrimSpace(version) != "1" {
		if kind := Classify(version); kind == NoSuchBackend {
			return nil, &RefusedError{Command: ShowState(""), Kind: kind, Reply: version}
		}
		return nil, fmt.Errorf("%w: show servers state begins with %.40q", ErrFormat, version)
	}

	table, err := parseTable("show servers state", rest, splitWords,
		"be_name", "srv_id", "be_id", "srv_name", "srv_addr", "srv_port",
		"srv_op_state", "srv_admin_state", "srv_uweight", "srv_iweight")
	if err != nil {
		return nil, err
	}

	var all []ServerState
	for r := range table {
		s := ServerState{
			Backend:     r.get("be_name"),
			Name:        r.get("srv_name"),
			BackendID:   r.number("be_id"),
			Op:          r.number("srv_op_state"),
			Admin:       r.number("srv_admin_state"),
			Weight:      r.number("srv_uweight"),
			Initial:     r.number("srv_iweight"),
			Check:       r.number("srv_check_state"),
			CheckResult: r.number("srv_check_result"),
			Agent:       r.number("srv_agent_state"),
		}

		id, err := strconv.ParseUint(r.get("srv_id"), 10, 32)
		if err != nil || s.Name == "" {
			return nil, fmt.Errorf("%w: show servers state has the row %.80q", ErrFormat, r.fields)
		}
		s.ID = uint32(id)
		if addr, err := netip.ParseAddr(r.get("srv_addr")); err == nil {
			if port := r.number("srv_port"); port >= 0 && port <= 65535 {
				s.Addr = netip.AddrPortFrom(addr.Unmap(), uint16(port))
			}
		}
		all = append(all, s)
	}
	return all, nil
}

// ServerConn is a row of `show servers conn`.
type ServerConn struct {
	Ref  Ref
	Used int // connections that serve a session now
}

// ParseServersConn parses `show servers conn`.
func ParseServersConn(reply string) ([]ServerConn, error) {
	table, err := parseTable("show servers conn", reply, splitWords, "bkname/svname", "used_cur")
	if err != nil {
		return nil, err
	}
	var all []ServerConn
	for r := range table {
		backend, server, ok := strings.Cut(r.get("bkname/svname"), "/")
		used, err := strconv.Atoi(r.get("used_cur"))
		if !ok || err != nil {
			return nil, fmt.Errorf("%w: show servers conn has the row %.80q", ErrFormat, r.fields)
		}
		all = append(all, ServerConn{Ref{backend, server}, used})
	}
	return all, nil
}

// ServerStat is a row of `show stat` for a server.
type ServerStat struct {
	Ref      Ref
	Backup   bool
	Sessions int // open sessions
	Queued   int // requests that wait for this server
	Status   string
	Cookie   string        // empty if there is none, or if this version does not report it
	Check    string        // result of the last check, such as "L7STS/503"
	Since    time.Duration // since the last change of the status
	Took     time.Duration // by the last check
	Connects int           // connections made since the server was added
	Reused   int           // requests over idle connections
	Requests Requests
}

// Requests are the counters of a server in mode http. In other modes, they are the zero value.
type Requests struct {
	HTTP                  bool
	Sessions              int64 // stot: each attempt counts
	Responses, Status5xx  int64 // final ones from the server: not those that HAProxy makes
	Informational         int64 // 1xx, which is the only response to an upgrade
	ConnectErrors         int64 // econ: after the last retry
	ResponseErrors        int64 // eresp
	Retries, Redispatches int64
	Aborts                int64 // by clients and by the server
	ClientAborts          int64
}

// requests returns the HTTP counters in a row of `show stat`. Only servers in mode http have them.
func requests(r row) Requests {
	if r.get("hrsp_5xx") == "" {
		return Requests{}
	}

	sum := func(columns ...string) (total int64) {
		for _, column := range columns {
			total += r.counter(column)
		}
		return total
	}
	return Requests{
		HTTP:           true,
		Sessions:       sum("stot"),
		Status5xx:      sum("hrsp_5xx"),
		ConnectErrors:  sum("econ"),
		ResponseErrors: sum("eresp"),
		Responses:      sum("hrsp_2xx", "hrsp_3xx", "hrsp_4xx", "hrsp_5xx", "hrsp_other"),
		Informational:  sum("hrsp_1xx"),
		Retries:        sum("wretr"),
		Redispatches:   sum("wredis"),
		Aborts:         sum("cli_abrt", "srv_abrt"),
		ClientAborts:   sum("cli_abrt"),
	}
}

// ParseStat parses `show stat`.
func ParseStat(reply string) ([]ServerStat, error) {
	table, err := parseTable("show stat", reply, splitCSV, "pxname", "svname", "scur", "status", "bck")
	if err != nil {
		return nil, err
	}

	var all []ServerStat
	for r := range table {
		s := ServerStat{
			Ref:      Ref{r.get("pxname"), r.get("svname")},
			Backup:   r.get("bck") == "1",
			Sessions: r.number("scur"),
			Queued:   r.number("qcur"),
			Status:   r.get("status"),
			Cookie:   r.get("cookie"),
			Check:    lastCheck(r),
			Since:    time.Duration(r.number("lastchg")) * time.Second,
			Connects: r.number("connect"),
			Reused:   r.number("reuse"),
			Requests: requests(r),
			Took:     time.Duration(r.number("check_duration")) * time.Millisecond,
		}
		if s.Ref.Server == "" || s.Status == "" {
			return nil, fmt.Errorf("%w: show stat has the row %.80q", ErrFormat, r.fields)
		}
		all = append(all, s)
	}
	return all, nil
}

// BackendStat is a row of `show stat` for a backend.
type BackendStat struct {
	Usable int // servers that can take new requests, including backups
	// Sessions counts the requests or connections that have begun, and Open those that have not ended.
	Sessions int64
	Open     int
}

// ParseBackends parses the reply to ShowBackends, and returns the rows by the name of their backend.
func ParseBackends(reply string) (map[string]BackendStat, error) {
	table, err := parseTable("show stat", reply, splitCSV, "pxname", "act", "bck")
	if err != nil {
		return nil, err
	}
	backends := map[string]BackendStat{}
	for r := range table {
		backends[r.get("pxname")] = BackendStat{
			Usable:   r.number("act") + r.number("bck"),
			Sessions: r.counter("stot"),
			Open:     r.number("scur"),
		}
	}
	return backends, nil
}

// lastCheck returns the result of the last check. HAProxy writes a star before it while a check
// runs.
func lastCheck(r row) string {
	text := strings.TrimPrefix(r.get("check_status"), "* ")
	if code := r.get("check_code"); code != "" && code != "0" {
		text += "/" + code
	}
	if last := r.get("last_chk"); last != "" {
		text += " (" + strings.ReplaceAll(strings.Trim(last, `"`), `""`, `"`) + ")"
	}
	return text
}

// splitCSV splits a line of comma-separated values, of which some are quoted.
func splitCSV(fields []string, line string) []string {
	quoted := false
	start := 0
	for i := range len(line) {
		switch {
		case line[i] == '"':
			quoted = !quoted
		case line[i] == ',' && !quoted:
			fields = append(fields, line[start:i])
			start = i + 1
		}
	}
	return append(fields, line[start:])
}

// Info identifies a process.
type Info struct {
	PID     int
	Version Version
	Started time.Time // not later than when the process read its configuration
	// Instance identifies the process: PID@START, or only the PID if the start is not reported
	// (2.4).
	Instance string
}

// ParseFiles parses the reply to ShowFiles. It returns none if this version does not report them.
func ParseFiles(reply string) []string {
	list, ok := strings.CutPrefix(strings.TrimSpace(reply), "HAPROXY_CFGFILES=")
	if !ok || list == "" {
		return nil
	}
	return strings.Split(list, ";")
}

// Version is a version of HAProxy.
type Version struct {
	Major, Minor int
	Text         string // in full
}

// AtLeast reports whether the version is that one or later.
func (v Version) AtLeast(major, minor int) bool {
	return v.Major > major || (v.Major == major && v.Minor >= minor)
}

// ParseInfo parses `show info`.
func ParseInfo(reply string) (Info, error) {
	now := time.Now()
	startSuffix := ""
	var info Info
	for line := range strings.Lines(reply) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		value = strings.TrimSpace(value)
		switch key {
		case "Pid":
			info.PID, _ = strconv.Atoi(value) // checked below
		case "Start_time_sec":
			if at, ok := parseUnix(value); ok {
				info.Started = at
				startSuffix = fmt.Sprintf("@%d", at.Unix())
			}
		case "Uptime_sec": // for versions without a start time
			// Round towards the past: Started must not be later than the real start.
			whole, _, _ := strings.Cut(value, ".")
			if n, err := strconv.Atoi(whole); err == nil && n >= 0 && info.Started.IsZero() {
				info.Started = now.Add(-time.Duration(n+1) * time.Second).Truncate(time.Second)
			}
		case "Version":
			info.Version = ParseVersion(value)
		}
	}

	info.Instance = fmt.Sprint(info.PID) + startSuffix
	if info.PID <= 0 || info.Version.Major == 0 {
		return info, fmt.Errorf("%w: show info says %.80q", ErrFormat, reply)
	}
	return info, nil
}

// parseUnix parses seconds since 1970 with a fraction. Further digits are dropped.
func parseUnix(text string) (time.Time, bool) {
	whole, fraction, _ := strings.Cut(text, ".")
	sec, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return time.Time{}, false
	}
	nsec, err := strconv.ParseInt((fraction + "000000000")[:9], 10, 64)
	return time.Unix(sec, nsec), err == nil && nsec >= 0
}

// ParseVersion parses a version such as 2.6.12-1+deb12u4. An invalid version is 0.0.
func ParseVersion(text string) Version {
	v := Version{Text: text}
	major, rest, _ := strings.Cut(text, ".")
	end := strings.IndexFunc(rest, func(r rune) bool { return r < '0' || r > '9' })
	if end >= 0 {
		rest = rest[:end]
	}
	a, errA := strconv.Atoi(major)
	b, errB := strconv.Atoi(rest)
	if errA == nil && errB == nil && a > 0 && b >= 0 {
		v.Major = a
		v.Minor = b
	}
	return v
}

// Processes are the processes that a master reports.
type Processes struct {
	Workers []int // that accept connections
	Old     []int // that finish old connections
	Failed  int   // reloads that failed since the last success
}

// Has reports whether the process is a worker, including old ones.
func (p Processes) Has(pid int) bool {
	return slices.Contains(p.Workers, pid) || slices.Contains(p.Old, pid)
}

// ParseProcesses parses `show proc` of a master socket. The reply has a line "PID TYPE ..." for
// each process, below headings such as "# old workers". It must include the master.
func ParseProcesses(reply string) (Processes, error) {
	var p Processes
	sawMaster := false
	section := &p.Workers // the list for the current heading; nil if its lines are ignored
	for line := range strings.Lines(reply) {
		line = strings.TrimSpace(line)
		switch {
		case line == "# workers":
			section = &p.Workers
		case line == "# old workers":
			section = &p.Old
		case strings.HasPrefix(line, "# "):
			section = nil // programs, and sections of later versions
		}

		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		pid, err := strconv.Atoi(words[0])
		if err != nil || pid <= 0 {
			continue
		}
		switch words[1] {
		case "master":
			sawMaster = true
			if _, rest, ok := strings.Cut(line, "[failed:"); ok {
				text, _, _ := strings.Cut(rest, "]")
				if n, err := strconv.Atoi(strings.TrimSpace(text)); err == nil {
					p.Failed = n
				}
			}
		case "worker":
			if section != nil {
				*section = append(*section, pid)
			}
		}
	}

	if !sawMaster {
		return p, fmt.Errorf("%w: it is not that of a master to show proc: %.80q", ErrFormat, reply)
	}
	return p, nil
}
