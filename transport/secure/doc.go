// Package secure is TLS between nodes and their clients, and among nodes.
//
// A cluster has a certificate authority of its own, which signs nothing else. So a certificate of it is the proof
// to be one of the cluster, whatever address it comes from: addresses of devices change. A certificate that may serve (x509's
// server authentication) is a node, who may only be a client is none. Programs that check names as well, as
// Kafka's clients do, find them in the certificate if they were put there.
package secure
