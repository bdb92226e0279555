package pool

// Suppressed is the state of a server that the deprecated flap block keeps out of load balancers.
const Suppressed State = "suppressed"
