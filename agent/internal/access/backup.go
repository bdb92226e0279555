package access

// FileRecords returns the tokens of a file as lines that ClusterTokens.Import accepts.
func FileRecords(tokens []Token) (lines []string) {
	for _, t := range tokens {
		lines = append(lines, t.line())
	}
	return lines
}

// RecordNames returns the names of the tokens in such lines, without revocations.
func RecordNames(lines []string) (names []string) {
	for _, line := range lines {
		if t, err := parseLine(line); err == nil {
			names = append(names, t.Name)
		}
	}
	return names
}
