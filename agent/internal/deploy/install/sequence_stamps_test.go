package install

import (
	"regexp"
	"slices"
	"strings"
)

// This file puts ${RELEASE} into the fields of generated services. Each such value is a stamp, as in
// "stamp-labels-v2", so the oracle finds it wherever Docker shows it.

var stampPattern = regexp.MustCompile(`(stamp-[a-z]+)-v\d`)

// stampFields are the places for a stamp in any service. "" is none.
var stampFields = []string{
	"", "command", "entrypoint", "environment", "variable", "labels", "hostname", "workdir",
	"healthcheck", "logging", "search", "tmpfs", "config",
}

// migrationStampFields adds the places that would change the role of another service.
var migrationStampFields = append([]string{"image", "volume", "name"}, stampFields...)

// leavesOldRelease reports whether a new tag would not reach the command or the variables of a
// service that both releases have.
func leavesOldRelease(from, to testRelease) bool {
	for name, s := range to.services {
		_, existed := from.services[name]
		passed := slices.Contains([]string{"command", "entrypoint", "environment", "variable"}, s.stamp)
		if existed && passed && !s.isReplaced() && from.tagName() != to.tagName() {
			return true
		}
	}
	return false
}

// addStamp puts ${RELEASE} into one field of a service. volumes are those of the project.
func addStamp(def, volumes object, field string) {
	stamp := "stamp-" + field + "-${RELEASE}"
	command, ok := def["command"].([]string)
	if !ok {
		command = []string{serveCommand}
	}
	put := func(key, name string) {
		if def[key] == nil {
			def[key] = object{}
		}
		def[key].(object)[name] = stamp
	}
	add := func(key string, item object) {
		list, _ := def[key].([]object)
		def[key] = append(list, item)
	}

	switch field {
	case "image":
		def["image"] = "shop:${RELEASE}"
	case "command":
		def["command"] = append(command, stamp)
	case "entrypoint":
		def["entrypoint"] = []string{"/bin/busybox", "env", "STAMP=" + stamp}
		def["command"] = command
	case "environment":
		put("environment", "VERSION")
	case "variable":
		put("environment", "RELEASE")
	case "labels":
		put("labels", "version")
	case "name":
		def["container_name"] = stamp
	case "hostname":
		def["hostname"] = stamp
	case "workdir":
		def["working_dir"] = "/" + stamp
	case "healthcheck":
		def["healthcheck"] = object{"test": []string{"CMD", "/bin/busybox", "true", stamp}}
	case "logging":
		def["logging"] = object{"driver": "json-file", "options": object{"tag": stamp}}
	case "search":
		def["dns_search"] = []string{stamp + ".test"}
	case "tmpfs":
		def["tmpfs"] = []string{"/" + stamp}
	case "config":
		add("configs", object{"source": "stamp"})
	case "volume":
		volumes["stamp"] = object{"name": "web_" + stamp}
		add("volumes", object{"type": "volume", "source": "stamp", "target": "/assets"})
	}
}

// stampsIn returns each stamp in a text once.
func stampsIn(text string) string {
	found := stampPattern.FindAllString(text, -1)
	slices.Sort(found)
	return strings.Join(slices.Compact(found), " ")
}

// withoutReleases removes the release from each stamp in a text.
func withoutReleases(text string) string { return stampPattern.ReplaceAllString(text, "$1") }
