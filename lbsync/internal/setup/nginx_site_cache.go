package setup

import "slices"

// cacheKey separates the host names in nginx's cache. The default key has only the upstream and the
// path, so all names of a service would share their pages. $host selects the site, and the service
// gets $http_host. The first URI is the client's, and the second the result of the user's rewrites.
const (
	cacheKey     = "$scheme $host $http_host $proxy_host $request_uri $uri$is_args$args"
	cacheKeyLine = `proxy_cache_key "` + cacheKey + `";`
)

// httpBlock returns the directives of the http section, with those of included files.
func httpBlock(all []directive) (block []directive) {
	for _, http := range findAll(all, "http") {
		block = append(block, withOwnIncludes(http.block, all)...)
	}
	return block
}

// needsCacheKey reports whether a site caches responses, and the user has set no key for it. server is
// its block, or nil for a new site.
func needsCacheKey(http, server []directive) bool {
	innermostFirst := slices.Concat(rootLocation(server), server, http)
	usersKey := func(d directive) bool { return d.words[0] == "proxy_cache_key" && !slices.Contains(d.words, cacheKey) }
	if slices.ContainsFunc(innermostFirst, usersKey) {
		return false
	}

	// The innermost setting applies to `location /`. Any other location may have a cache of its own.
	settings := findAll(server, "proxy_cache")
	if i := slices.IndexFunc(innermostFirst, func(d directive) bool { return d.words[0] == "proxy_cache" }); i >= 0 {
		settings = append(settings, innermostFirst[i])
	}
	return slices.ContainsFunc(settings, func(d directive) bool { return !slices.Contains(d.words, "off") })
}

// adaptCacheKey gives a site the key of init if it needs that. edits is the server block whose edits
// the site has, or nil.
func (n *sitePlanner) adaptCacheKey(s *site, edits []directive) {
	s.cacheKey = s.backend != "" && needsCacheKey(n.http, edits)
}

// sharesCache reports whether the cache can answer one host name of a site's service with the page of
// another. sites are all sites of init.
func (s site) sharesCache(http []directive, sites []site) bool {
	otherName := func(o site) bool { return o.backend == s.backend && o.host != s.host }
	severalNames := s.host == "" || slices.ContainsFunc(sites, otherName)
	return severalNames && !s.cacheKey && needsCacheKey(http, s.block)
}
