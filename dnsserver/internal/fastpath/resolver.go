package fastpath

// ResolverRecords is how many records of a set a resolver gets. BIND answers SERVFAIL for more than
// 100, PowerDNS Recursor for more than 256.
const ResolverRecords = 100

// maxResolverSize is the largest UDP payload size that resolvers announce by default.
const maxResolverSize = 4096

// FromResolver reports whether a query looks like that of a recursive resolver, by its UDP payload
// size and its bits DO and RD. BIND and Unbound always set DO, and PowerDNS Recursor clears RD.
// Programs such as Prometheus and HAProxy do neither, and need all records.
func FromResolver(size int, dnssecOK, recursionDesired bool) bool {
	return (dnssecOK || !recursionDesired) && size <= maxResolverSize
}
