// The one way in which servers, library and command open gRPC channels.
//
// gRPC's resolver sends DNS queries even for names in /etc/hosts, and waits for
// them. Only an environment variable selects another resolver, and a library
// must not change that for its program. So such names are resolved here, by the
// system's resolver, as for all other connections. gRPC resolves the remaining
// names, without blocking the caller, and again when a connection fails. It
// waits long for a silent address, so a known detour (kv/net/dialer.h) is used.
//
// Threads: any.
#ifndef KV739_PROTO_GRPC_CHANNEL_H_
#define KV739_PROTO_GRPC_CHANNEL_H_

#include <grpcpp/channel.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/support/channel_arguments.h>

#include <memory>
#include <string>

namespace kv739 {

// A channel to "host:port" with a connection of its own, which ignores the
// proxies of the environment. It keeps the addresses that /etc/hosts has now:
// replace a channel that has failed.
std::shared_ptr<grpc::Channel> OpenChannel(
    const std::string& address,
    const std::shared_ptr<grpc::ChannelCredentials>& credentials,
    grpc::ChannelArguments arguments);

}  // namespace kv739

#endif  // KV739_PROTO_GRPC_CHANNEL_H_
