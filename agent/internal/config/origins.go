package config

// LoadOrigins returns the defaults with the settings of files, as Load reads them. origins has the file
// and line of each setting that a file sets, by key.
func LoadOrigins(paths ...string) (c Config, origins map[string]string, err error) {
	l := newLoader(Default())
	l.load(paths)
	return l.cfg, l.origins, l.errs.orNil()
}
