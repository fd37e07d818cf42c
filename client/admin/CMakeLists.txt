# The admin library with the full protobuf runtime, for the command and the server.
# lib739kv compiles cluster_client.cc itself, with the lite runtime.
kv739_library(kv739_admin cluster_client.cc)
kv739_seldom(kv739_admin ONCE)
target_link_libraries(kv739_admin PUBLIC kv739_proto kv739_ring kv739_grpc_clock absl::time)

# Escaping and UTF-8 checks, which run for each key.
kv739_library(kv739_text report/text.cc)
target_link_libraries(kv739_text PUBLIC absl::strings absl::str_format absl::time)

# The status model and its JSON.
file(GLOB report_sources CONFIGURE_DEPENDS report/*.cc)
list(FILTER report_sources EXCLUDE REGEX "/text\\.cc$")
kv739_library(kv739_admin_report ${report_sources})
kv739_unity(kv739_admin_report)
kv739_seldom(kv739_admin_report)
target_link_libraries(kv739_admin_report PUBLIC kv739_admin kv739_text nlohmann_json::nlohmann_json)
