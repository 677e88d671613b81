// Package client is the Go client of edged's native protocol: it finds leaders, follows
// them when they move, and retries until the caller's deadline.
//
// A Client knows the cluster and holds one connection per node that it talks to. Producer
// and Consumer work through it; Admin is what edgectl calls.
//
//	c, err := client.New(client.Config{Nodes: []string{"edge1:7400"}})
//	p := c.NewProducer(client.ProducerConfig{})
//	ack, err := p.ProduceSync(ctx, client.Record{Topic: "t", Value: []byte("v")})
//
// What an answer of Produce means: with AcksAll an Ack without error is stored by a majority
// and is in the log exactly once. An Ack with an error that errors.Is record.ErrTimeout
// or record.ErrInterrupted may or may not be in the log; any other error means that it is not.
//
// # TLS
//
// With the file edged-ca.crt of a cluster that requires TLS:
//
//	pem, err := os.ReadFile("edged-ca.crt")
//	roots := x509.NewCertPool()
//	roots.AppendCertsFromPEM(pem)
//	dialer := tls.Dialer{Config: &tls.Config{RootCAs: roots}}
//	c, err := client.New(client.Config{
//		Nodes: []string{"pi1.local:7400"},
//		Dial:  func(ctx context.Context, addr string) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", addr) },
//	})
//
// # Use it in your own program
//
// The module is called edged and is not published, so your go.mod has to say where your checkout
// of edged is. Import "edged/client" in your program and type in its directory:
//
//	go mod init example
//	go mod edit -replace edged=/path/to/edged
//	go mod tidy
//	go run .
//
// # Examples
//
// The file client/examples/example_test.go has examples that start their own nodes:
//
//   - Example_produce creates a topic and writes records.
//   - Example_consume reads a partition from its start.
//   - Example_group commits an offset and resumes there.
//   - Example_leaderChange writes on while a partition gets a new leader.
//
// Run them in the checkout with "go test -v ./client/examples".
package client
