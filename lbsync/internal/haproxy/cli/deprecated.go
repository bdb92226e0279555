package cli

// ShowAllStates requests the servers of all backends, for the deprecated setting state_file.
func ShowAllStates() Command { return build("show servers state", nil) }
