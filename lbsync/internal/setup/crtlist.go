package setup

import (
	"cmp"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// certDir is beside the main file of HAProxy. It has a crt-list for each frontend, which selects one
// certificate for a name even if several are valid for it. HAProxy looks for the key of NAME.pem
// only in that file and in NAME.pem.key, so these two are links to the files of the user.
const certDir = "lbsync-certs"

func isOwnList(path string) bool { return filepath.Base(filepath.Dir(path)) == certDir }

// crtListEntry returns the index of the line of a name in a crt-list, or -1, and the path in that
// line.
func crtListEntry(list change, host string) (int, string) {
	for i, line := range list.lines() {
		words := strings.Fields(line)
		ofDomain := len(words) > 1 && words[1] == domainPrefix+host // that line also names its domain
		if len(words) > 1 && words[0][0] != '#' && slices.Contains(words[1:], host) && !ofDomain {
			return i, words[0]
		}
	}
	return -1, ""
}

// listed returns the files that a crt-list has for a name.
func (f facts) listed(list change, host string) keyPair {
	_, path := crtListEntry(list, host)
	if path == "" {
		return keyPair{}
	}
	chain := cmp.Or(f.linkTarget(path), path)
	return keyPair{chain, cmp.Or(f.linkTarget(path+".key"), chain)}
}

// withCertificates returns a frontend with the certificates that its crt-list has now.
func (f facts) withCertificates(fe frontend) frontend {
	var list change
	if fe.crtList != "" {
		list, _ = readForEdit(f.files, fe.crtList) // the check of HAProxy reports an error
	}
	fe.routes = slices.Clone(fe.routes)
	for i, r := range fe.routes {
		fe.routes[i].cert = f.listed(list, r.host)
	}
	return fe
}

// linkTarget returns "" if the path is no symbolic link.
func (f facts) linkTarget(path string) string {
	target, _ := fs.ReadLink(f.files, inFS(path))
	return target
}

// listCertificates plans the crt-list of a frontend that changes from old to next. That file has a
// line for each host name with HTTPS, with the path of a symbolic link to its certificate. A second
// link, with ".key" appended, leads to a separate key. A name that changes its certificate gets
// links at a new path, so that HAProxy never finds the new certificate with the old key.
func (h *haproxyPlanner) listCertificates(old, next frontend) error {
	if next.crtList == "" {
		return nil
	}
	list, err := readForEdit(h.files, next.crtList)
	if err != nil {
		return err
	}

	// Drop the line and the links of each name that loses its certificate, or gets another one.
	var unlinked []change
	for _, r := range slices.Concat(old.routes, next.routes) {
		i, path := crtListEntry(list, r.host)
		if i < 0 || h.listed(list, r.host) == next.route(r.host).cert {
			continue
		}
		list.replace(span{i, i + 1}, nil)
		for _, link := range []string{path, path + ".key"} {
			if target := h.linkTarget(link); target != "" && isOwnList(link) {
				unlinked = append(unlinked, change{path: link, old: []byte(target), link: true})
			}
		}
	}

	// Add a line and links for each name with HTTPS that the list lacks.
	for _, r := range next.routes {
		if i, _ := crtListEntry(list, r.host); i >= 0 || !r.secure() {
			continue
		}
		taken := func(stem string) bool { return h.exists(stem+".pem") || h.exists(stem+".pem.key") }
		path := freeName(filepath.Join(filepath.Dir(list.path), strings.ReplaceAll(r.host, "*", "_")), taken) + ".pem"
		h.support = append(h.support, change{path: path, next: []byte(r.cert.chain), link: true})
		if r.cert.key != r.cert.chain {
			h.support = append(h.support, change{path: path + ".key", next: []byte(r.cert.key), link: true})
		}
		list.insert(len(list.next), path+" "+next.sniNames(r)+"\n")
	}
	for _, r := range next.domains() {
		if i, path := crtListEntry(list, r.host); i >= 0 && old.sniNames(r) != next.sniNames(r) {
			list.replace(span{i, i + 1}, []string{path + " " + next.sniNames(r)})
		}
	}

	// Write the list, or delete it if it is empty. If the main file still refers to a list that
	// would be empty, the old list and its links stay.
	switch {
	case len(list.next) > 0:
		h.support = append(h.support, list)
	case strings.Contains(string(h.main.next), list.path):
		h.note("Left %s, because an edited line in %s uses it.", list.path, h.main.path)
		return nil
	default:
		list.next = nil
		h.obsolete = append(h.obsolete, list)
	}
	h.obsolete = append(h.obsolete, unlinked...)
	return nil
}
