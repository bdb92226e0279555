package service

// Service is one instance of a service on a member.
//
// Deprecated: Use [Instance].
type Service = Instance
