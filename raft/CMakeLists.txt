add_compile_options(${KV739_COVERAGE_OPTIONS})

# The consensus core. Depends on abseil alone: no I/O, no threads, no clock.
file(GLOB sources CONFIGURE_DEPENDS *.cc)
kv739_library(kv739_raft ${sources})
kv739_unity(kv739_raft)
kv739_no_exceptions(kv739_raft)
target_link_libraries(kv739_raft PUBLIC absl::status absl::statusor absl::strings absl::span
  absl::flat_hash_map absl::flat_hash_set absl::inlined_vector absl::any_invocable
  absl::function_ref)
