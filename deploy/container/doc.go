// Package container has the compose files and the StatefulSet of edged, and the tests that run them with the image.
//
// It is a module of its own, so that the types of compose and Kubernetes stay out of edged's go.mod.
package container
