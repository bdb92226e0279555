package compat

import (
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"
)

// A recording is a leftover in one text file of testdata/stored. Its data has addresses and paths,
// also inside of checksums and binary files. So it is restored at the same ones.

var record = flag.String("record", "", "build this `release`, and let it write its recordings in testdata/stored")

const (
	recordedTemp = "/tmp"   // has the directories of recordings on each machine
	notesLabel   = "notes/" // begins the name of a note's section
	bootMark     = "$BOOT_ID"
)

var (
	// unrecorded matches logs, and the files that each start of a program writes again.
	unrecorded = regexp.MustCompile(`^(daemon-\d+\.log|log|pid|n\d\.json|terraformrc|terraform\.tfstate\.backup|twemproxy-delay)$`)

	// dated matches the files and notes with deadlines that no option can extend: the results of checks,
	// former members, installs, which count only until a reboot, and the state of gossip-lbsync. They are
	// restored as if they had just been written.
	dated     = regexp.MustCompile(`/(checks\.json|checks\.log|snapshot|shop\.details)$|^balancer/state/.*\.json$|^` + notesLabel + `dated `)
	timestamp = regexp.MustCompile(`2\d{3}-\d\d-\d\dT\d\d:\d\d:\d\d`)
	seenAt    = regexp.MustCompile(`(?m)^(# gossip:(?:seen \w+|isolated) )(\d{10})`)
)

// layout is the first section of a recording.
type layout struct {
	Written  time.Time
	Hosts    []hostLayout    `json:",omitempty"`
	Balancer *balancerLayout `json:",omitempty"`
	Dir      string          `json:",omitempty"`
}

type hostLayout struct {
	Name, IP, Dir  string
	Key, ConfigDir string `json:",omitempty"`
	Settings       object `json:",omitempty"`
	Installer      bool   `json:",omitempty"`
}

type balancerLayout struct {
	Dir, HTTP    string
	Kind, Listen string `json:",omitempty"` // of a front
}

// dirs returns the directories by the label that begins the names of their sections.
func (l layout) dirs() map[string]string {
	dirs := map[string]string{}
	for _, h := range l.Hosts {
		dirs[h.Name] = h.Dir
	}
	if l.Balancer != nil {
		dirs["balancer"] = l.Balancer.Dir
	}
	if l.Dir != "" {
		dirs["dir"] = l.Dir
	}
	return dirs
}

// recordingOf returns the path for a test with the name TEST/STORED/from_RELEASE[/CASE].
func recordingOf(t *testing.T, writer *build) string {
	parts := slices.Delete(strings.Split(t.Name(), "/"), 2, 3)[1:]
	name := regexp.MustCompile(`\W+`).ReplaceAllString(strings.Join(parts, "-"), "-")
	return own("testdata", "stored", writer.name, name+".txt")
}

// bootID is in the results of checks, which a reboot discards.
func bootID(t *testing.T) string {
	return strings.TrimSpace(read(t, "/proc/sys/kernel/random/boot_id"))
}

func (l leftover) save(t *testing.T, path string) {
	plan := layout{Written: time.Now().UTC().Truncate(time.Second), Dir: l.dir}
	for _, h := range l.hosts {
		plan.Hosts = append(plan.Hosts, hostLayout{h.name, h.ip, h.dir, h.key, h.configDir, h.settings, h.sandboxed})
	}
	if l.balancer != nil {
		plan.Balancer = &balancerLayout{l.balancer.dir, l.balancer.http, l.front.kind, l.front.listen}
	}
	head, err := json.MarshalIndent(plan, "", "  ")
	must(t, err)

	var sections []section
	for _, name := range slices.Sorted(maps.Keys(l.notes)) {
		sections = append(sections, section{name: notesLabel + name, data: encode(t, l.notes[name]) + "\n"})
	}
	sections = append(sections, collect(t, plan.dirs())...)

	archive := &txtar.Archive{
		Comment: []byte("Written by: go test ./examples/tests/compat -run '^TestStored$' -record " + *record + "\n"),
		Files:   []txtar.File{{Name: "layout", Data: head}},
	}
	home, err := os.UserHomeDir()
	must(t, err)
	for _, s := range sections {
		if s.source == "" && (strings.Contains(s.data, tree.src) || strings.Contains(s.data, home+"/")) {
			t.Fatalf("%s has a path of this machine", s.name)
		}
		if isPlain(s.data) {
			s.data = strings.ReplaceAll(s.data, bootID(t), bootMark)
		}
		archive.Files = append(archive.Files, s.pack(t))
	}
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, txtar.Format(archive), 0o644))
}

// collect returns the directories, and then the files from the oldest to the newest. The installer
// takes a file for edited that is newer than its record.
func collect(t *testing.T, dirs map[string]string) []section {
	var sections []section
	changed := map[string]time.Time{}
	for _, label := range slices.Sorted(maps.Keys(dirs)) {
		must(t, fs.WalkDir(os.DirFS(dirs[label]), ".", func(path string, file fs.DirEntry, err error) error {
			if err != nil || path == "." || unrecorded.MatchString(path) || file.Type()&(fs.ModeSocket|fs.ModeNamedPipe) != 0 {
				return err
			}
			info, err := file.Info()
			must(t, err)
			s := section{name: label + "/" + path, mode: info.Mode()}
			switch {
			case file.Type().IsRegular():
				s.data = read(t, dirs[label], path)
				s.source = sourceOf(path, s.data)
				changed[s.name] = info.ModTime()
			case !file.IsDir():
				s.data, err = os.Readlink(filepath.Join(dirs[label], path))
				must(t, err)
			}
			sections = append(sections, s)
			return nil
		}))
	}
	slices.SortStableFunc(sections, func(a, b section) int { return changed[a.name].Compare(changed[b.name]) })
	return sections
}

// sourceOf returns the file in testdata of which the test has made an unchanged copy, or "". A
// recording only names it, so that scripts and Terraform's files can change with the tree.
func sourceOf(path, data string) string {
	for _, source := range []string{path, "root/" + path} {
		if original, err := os.ReadFile(own("testdata", source)); err == nil && string(original) == data {
			return source
		}
	}
	return ""
}

// restore writes the files of a recording, and starts what runs beside the programs of gossip.
func restore(t *testing.T, path string) leftover {
	archive, err := txtar.ParseFile(path)
	if err != nil {
		t.Fatalf("%v; write it with -record, as the other recordings say", err)
	}
	plan := decode[layout](t, string(archive.Files[0].Data))
	dirs := plan.dirs()
	for _, dir := range dirs {
		if !strings.HasPrefix(filepath.Clean(dir), recordedTemp+"/compat") {
			t.Fatalf("%s is no directory of these tests", dir)
		}
		must(t, os.RemoveAll(dir)) // a killed run leaves it
		must(t, os.Mkdir(dir, 0o700))
		t.Cleanup(func() { os.RemoveAll(dir) })
	}

	l, boot, age := leftover{dir: plan.Dir, notes: object{}}, bootID(t), time.Since(plan.Written)
	for _, file := range archive.Files[1:] {
		s := unpack(t, file)
		if isPlain(s.data) {
			s.data = strings.ReplaceAll(s.data, bootMark, boot)
		}
		if dated.MatchString(s.name) {
			s.data = moveTimes(s.data, age)
		}
		if note, ok := strings.CutPrefix(s.name, notesLabel); ok {
			l.notes[note] = decode[any](t, s.data)
			continue
		}
		label, name, _ := strings.Cut(s.name, "/")
		s.create(t, filepath.Join(dirs[label], name))
	}

	for _, saved := range plan.Hosts {
		h := &host{
			t: t, name: saved.Name, ip: saved.IP, dir: saved.Dir, key: saved.Key,
			configDir: saved.ConfigDir, sandboxed: saved.Installer,
			// The times in kv.db cannot move. So its tombstones and waiting rollouts get a century.
			settings: merge(object{"kv_tombstone_ttl": "876000h"}, nil, saved.Settings),
		}
		l.hosts = append(l.hosts, h)
		if saved.Installer {
			l.installer = serveInstaller(h)
		}
	}
	if saved := plan.Balancer; saved != nil {
		l.balancer = &balancer{t, saved.Dir, saved.HTTP, l.hosts}
		if saved.Kind == "" {
			l.balancer.serve()
			l.balancer.adoptTwemproxy()
		} else {
			l.front = front{l.balancer, saved.Kind, saved.Listen}
			l.front.serve()
		}
	}
	return l
}

// moveTimes adds whole seconds to each time in a text, and keeps its fraction and zone.
func moveTimes(text string, by time.Duration) string {
	const format = "2006-01-02T15:04:05"
	by = by.Truncate(time.Second)
	text = seenAt.ReplaceAllStringFunc(text, func(found string) string {
		parts := seenAt.FindStringSubmatch(found)
		seconds, _ := strconv.ParseInt(parts[2], 10, 64) // they are digits
		return fmt.Sprint(parts[1], time.Unix(seconds, 0).Add(by).Unix())
	})
	return timestamp.ReplaceAllStringFunc(text, func(found string) string {
		at, err := time.Parse(format, found)
		if err != nil {
			return found
		}
		return at.Add(by).Format(format)
	})
}

func TestMoveTimes(t *testing.T) {
	const text = `{"until": "2027-01-31T23:59:59.25+01:00", "never": "0001-01-01T00:00:00Z"}
# gossip:seen failed 1799564372 127.0.0.1:19001 n2`
	want := strings.NewReplacer("01-31T23:59:59", "02-01T00:00:01", "4372", "4374").Replace(text)
	same(t, "the moved text", want, moveTimes(text, 2500*time.Millisecond))
}

// A recording that no test names would hide that its test is gone.
func TestRecordingsHaveTests(t *testing.T) {
	paths, err := filepath.Glob(own("testdata", "stored", "*", "*"))
	must(t, err)
	for _, path := range paths {
		name, _, _ := strings.Cut(strings.TrimSuffix(filepath.Base(path), ".txt"), "-")
		release := &build{name: filepath.Base(filepath.Dir(path))}
		if !slices.ContainsFunc(storedTests, func(s storedTest) bool { return s.name == name && s.isWrittenBy(release) }) {
			t.Errorf("no test reads %s", path)
		}
	}
}
