// Package certs loads a node's TLS certificates from files, and reloads them when the files change,
// so that a renewal needs no restart. Open connections are unaffected; new ones use the current
// certificates.
//
// If the new files are unusable, the node logs an error and keeps the old certificates: one that is
// about to expire is better than none.
//
// Open connections also hide a certificate that peers would refuse. So the node checks its own as a
// peer would, and warns.
package certs
