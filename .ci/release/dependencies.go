package main

import (
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	ownPath    = "github.com/gossip/gossip/"
	thirdParty = "THIRD-PARTY-LICENSES" // a file in archives and packages
)

// module is a dependency of the programs. Go's standard library has the path stdlib,
// as in databases of vulnerabilities.
type module struct{ path, version string }

// dependencies returns the third-party modules of each compiled program, by its name. A module
// is listed if the program contains it on any of the platforms.
func (r *release) dependencies(platforms []platform) (map[string][]module, error) {
	found := map[string][]module{}
	for name := range programs {
		modules := map[module]bool{}
		for _, p := range platforms {
			info, err := buildinfo.ReadFile(r.program(p, name))
			if err != nil {
				return nil, err
			}

			modules[module{"stdlib", strings.TrimPrefix(info.GoVersion, "go")}] = true
			for _, m := range info.Deps {
				if m.Replace != nil {
					m = m.Replace
				}
				if !strings.HasPrefix(m.Path+"/", ownPath) {
					modules[module{m.Path, m.Version}] = true
				}
			}
		}

		found[name] = slices.SortedFunc(maps.Keys(modules), func(a, b module) int {
			return strings.Compare(a.path, b.path)
		})
	}
	return found, nil
}

// union returns the modules of all programs.
func union(found map[string][]module) []module {
	all := slices.Concat(slices.Collect(maps.Values(found))...)
	slices.SortFunc(all, func(a, b module) int { return strings.Compare(a.path, b.path) })
	return slices.Compact(all)
}

var licenseFile = regexp.MustCompile(`(?i)^(licen[sc]e|copying|notice|copyright)([.-].*)?$`)

// writeLicenses copies the licence files of all third-party modules into one file, because the
// licences require that a release contains them. found has the modules of each program.
func (r *release) writeLicenses(found map[string][]module) error {
	// Find the source directory of each module.
	goroot, err := output("go", "env", "GOROOT")
	if err != nil {
		return err
	}
	list, err := output("go", "list", "-m", "-f", "{{.Path}} {{.Dir}}", "all")
	if err != nil {
		return err
	}
	dirs := map[string]string{"stdlib": goroot}
	for line := range strings.Lines(list) {
		path, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		dirs[path] = dir
	}

	var b strings.Builder
	for _, m := range union(found) {
		dirEntries, err := os.ReadDir(dirs[m.path])
		if err != nil {
			return fmt.Errorf("licence of %s: %w", m.path, err)
		}
		var licenses []os.DirEntry
		for _, f := range dirEntries {
			if !f.IsDir() && licenseFile.MatchString(f.Name()) {
				licenses = append(licenses, f)
			}
		}
		if len(licenses) == 0 {
			return fmt.Errorf("%s has no licence file", m.path)
		}

		for _, f := range licenses {
			text, err := os.ReadFile(filepath.Join(dirs[m.path], f.Name()))
			if err != nil {
				return err
			}
			fmt.Fprintf(&b, "==== %s %s, %s ====\n\n%s\n\n", m.path, m.version, f.Name(), strings.TrimSpace(string(text)))
		}
	}
	return r.writeText(thirdParty, b.String())
}

// The parts of an SPDX 2.3 document that are used here.
type (
	spdxDocument struct {
		Version       string             `json:"spdxVersion"`
		License       string             `json:"dataLicense"`
		ID            string             `json:"SPDXID"`
		Name          string             `json:"name"`
		Namespace     string             `json:"documentNamespace"`
		Creation      spdxCreation       `json:"creationInfo"`
		Packages      []spdxPackage      `json:"packages"`
		Relationships []spdxRelationship `json:"relationships"`
	}
	spdxCreation struct {
		Created  string   `json:"created"`
		Creators []string `json:"creators"`
	}
	spdxPackage struct {
		Name       string          `json:"name"`
		ID         string          `json:"SPDXID"`
		Version    string          `json:"versionInfo"`
		Download   string          `json:"downloadLocation"`
		Analyzed   bool            `json:"filesAnalyzed"`
		License    string          `json:"licenseDeclared"`
		References []spdxReference `json:"externalRefs,omitempty"`
	}
	spdxReference struct {
		Category string `json:"referenceCategory"`
		Type     string `json:"referenceType"`
		Locator  string `json:"referenceLocator"`
	}
	spdxRelationship struct {
		From string `json:"spdxElementId"`
		Type string `json:"relationshipType"`
		To   string `json:"relatedSpdxElement"`
	}
)

var notInID = regexp.MustCompile(`[^0-9A-Za-z.]+`)

func spdxID(name string) string { return "SPDXRef-" + notInID.ReplaceAllString(name, "-") }

// writeSPDX writes the software bill of materials: a package for each module and each program, and
// the dependencies between them. found has the modules of each program.
func (r *release) writeSPDX(found map[string][]module) error {
	doc := spdxDocument{
		Version:   "SPDX-2.3",
		License:   "CC0-1.0",
		ID:        "SPDXRef-DOCUMENT",
		Name:      "gossip " + r.version,
		Namespace: "https://" + ownPath + "spdx/" + r.version + "/" + r.commit,
		Creation:  spdxCreation{r.time.Format(time.RFC3339), []string{"Tool: gossip-release"}},
	}

	for _, m := range union(found) {
		purl := spdxReference{"PACKAGE-MANAGER", "purl", "pkg:golang/" + m.path + "@" + m.version}
		doc.Packages = append(doc.Packages, spdxPackage{
			Name:       m.path,
			ID:         spdxID(m.path),
			Version:    m.version,
			Download:   "NOASSERTION",
			License:    "NOASSERTION",
			References: []spdxReference{purl},
		})
	}

	for _, program := range slices.Sorted(maps.Keys(found)) {
		id := spdxID("program-" + program)
		doc.Packages = append(doc.Packages,
			spdxPackage{Name: program, ID: id, Version: r.version, Download: "NOASSERTION", License: "Apache-2.0"})
		doc.Relationships = append(doc.Relationships, spdxRelationship{doc.ID, "DESCRIBES", id})
		for _, m := range found[program] {
			doc.Relationships = append(doc.Relationships, spdxRelationship{id, "DEPENDS_ON", spdxID(m.path)})
		}
	}

	return create(filepath.Join(r.out, "gossip_"+r.version+".spdx.json"), func(w io.Writer) error {
		text, err := json.MarshalIndent(doc, "", "  ")
		_, writeErr := w.Write(append(text, '\n'))
		return errors.Join(err, writeErr)
	})
}
