module kv739.example/kv739.git/client/go

// With the older libraries of Debian 13, its Go is enough. The versions below need Go 1.26.
go 1.24.0

require (
	github.com/zeebo/xxh3 v1.2.1
	google.golang.org/grpc v1.86.0
	google.golang.org/protobuf v1.36.12
)

require (
	golang.org/x/net v0.64.0 // indirect
	golang.org/x/sys v0.50.0 // indirect
	golang.org/x/text v0.44.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261202194610-22e8acf14972 // indirect
)
