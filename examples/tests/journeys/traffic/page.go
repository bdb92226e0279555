package main

import (
	"net/http"
	"net/url"
	"regexp"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

var scriptPath = regexp.MustCompile(`<script src="(/[^"]+)"`)

// loadPage requests a page and then its scripts, as a browser with an empty cache does.
func loadPage(client *http.Client, target string, start time.Time) result {
	page := send(client, load.Request{Method: http.MethodGet, URL: target}, start)
	site, err := url.Parse(target)
	if err != nil || page.Error != "" {
		return page
	}

	scripts := scriptPath.FindAllStringSubmatch(page.Body, -1)
	if len(scripts) == 0 {
		page.Error = "the page has no script"
	}
	for _, m := range scripts {
		address := site.ResolveReference(&url.URL{Path: m[1]}).String()
		script := send(client, load.Request{Method: http.MethodGet, URL: address}, start)
		page.End = script.End
		if script.Error != "" {
			page.Error = m[1] + ": " + script.Error
		}
	}
	return page
}
