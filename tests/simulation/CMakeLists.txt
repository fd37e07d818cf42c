# Whole clusters in one thread, from seeds.
add_library(kv739_sim STATIC
  ${PROJECT_SOURCE_DIR}/tests/support/raft/sim_checker.cc
  ${PROJECT_SOURCE_DIR}/tests/support/raft/sim_cluster.cc
  ${PROJECT_SOURCE_DIR}/tests/support/raft/sim_disk.cc
  ${PROJECT_SOURCE_DIR}/tests/support/raft/sim_network.cc
  ${PROJECT_SOURCE_DIR}/tests/support/raft/sim_node.cc)
kv739_warnings(kv739_sim)
kv739_unity(kv739_sim)
kv739_no_exceptions(kv739_sim)
target_link_libraries(kv739_sim PUBLIC kv739_raft_describe)

# The whole server and client in one thread, from seeds: see world.h.
set(backup_sources checks/sim_backup_checks.cc machine/sim_backup_storage.cc faults/sim_hiding_view.cc machine/sim_program.cc
  workloads/world_backups.cc workloads/world_cuts.cc faults/world_demotions.cc workloads/world_new_cluster.cc workloads/world_restores.cc
  workloads/world_standby.cc)
set(range_sources checks/sim_index_checks.cc workloads/world_quota.cc workloads/world_ranges.cc workloads/world_session_reads.cc)
set(workload_sources machine/sim_buffered_store.cc machine/sim_frames.cc checks/sim_redis_keys.cc workloads/world_large_values.cc
  faults/world_catch_up.cc workloads/world_cold_keys.cc workloads/world_overload.cc
  workloads/world_outages.cc faults/world_addresses.cc machine/sim_moves.cc workloads/world_batches.cc
  checks/world_budgets.cc workloads/world_locks.cc workloads/world_range_deletes.cc workloads/world_redis.cc workloads/world_workload.cc
  machine/sim_redis_listener.cc workloads/world_queues.cc faults/sim_net_faults.cc faults/world_health.cc machine/sim_space.cc
  faults/world_tight_disks.cc machine/sim_script_pool.cc faults/world_sickness.cc faults/world_group_sizes.cc
  workloads/world_views.cc workloads/world_limits.cc faults/world_strains.cc)
add_library(kv739_world STATIC ${backup_sources} ${range_sources} ${workload_sources}
  checks/sim_checks.cc machine/sim_clients.cc faults/sim_damage.cc faults/sim_damaged_store.cc faults/sim_disk_copy.cc
  checks/sim_keys.cc machine/sim_log.cc checks/sim_log_follower.cc checks/sim_model.cc machine/sim_net.cc machine/sim_process.cc
  machine/sim_server.cc checks/sim_shadow.cc checks/sim_slots.cc machine/sim_start.cc machine/sim_store.cc machine/sim_streams.cc checks/sim_watch_trace.cc checks/sim_witnesses.cc
  machine/sim_server_start.cc world.cc workloads/world_applications.cc
  faults/world_elections.cc checks/world_endings.cc faults/world_faults.cc faults/world_growth.cc workloads/world_heavy_writer.cc
  faults/world_losses.cc faults/world_lost_servers.cc faults/world_moves.cc world_queue.cc
  faults/world_put_back.cc faults/world_removals.cc workloads/world_requests.cc faults/world_small_disks.cc faults/world_strikes.cc workloads/world_watcher.cc
  faults/world_zones.cc world_kinds.cc world_meetings.cc world_profile.cc)
kv739_warnings(kv739_world)
kv739_unity(kv739_world MERGE ALL SECOND ${backup_sources} ${range_sources} ${workload_sources}
  APART world_kinds.cc)
kv739_no_exceptions(kv739_world)
target_link_libraries(kv739_world PUBLIC kv739_server kv739_client_full kv739_backup kv739_redis
  kv739_memory_engine kv739_raft_describe kv739_wal_test_support kv739_test_history
  kv739_nonce_watch)
add_executable(kv739-sim kv739_sim.cc)
kv739_warnings(kv739-sim)
add_dependencies(kv739_all_tests kv739-sim)
target_link_libraries(kv739-sim PRIVATE kv739_planted_bug kv739_world
  $<TARGET_NAME_IF_EXISTS:PkgConfig::JEMALLOC>)
kv739_order_objects(kv739-sim)
add_test(NAME world_sim_trace
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/same_trace_test.sh $<TARGET_FILE:kv739-sim>)
set_tests_properties(world_sim_trace PROPERTIES LABELS simulation TIMEOUT 300)
add_test(NAME world_sim_encrypted COMMAND kv739-sim --encrypt --seeds 1-4)
set_tests_properties(world_sim_encrypted PROPERTIES LABELS simulation TIMEOUT 300)
add_test(NAME world_sim_encrypted_long COMMAND kv739-sim --encrypt --seeds 5-250)
set_tests_properties(world_sim_encrypted_long PROPERTIES LABELS long TIMEOUT 3600)
if(NOT KV739_PRODUCTION)
  add_test(NAME world_sim_probes WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/probes_test.sh $<TARGET_FILE:kv739-sim>)
  set_tests_properties(world_sim_probes PROPERTIES LABELS simulation TIMEOUT 300)
endif()

add_library(kv739_large_cluster STATIC large/large_cluster.cc large/large_server.cc)
kv739_warnings(kv739_large_cluster)
kv739_unity(kv739_large_cluster)
target_link_libraries(kv739_large_cluster PUBLIC kv739_world)
add_executable(kv739-large-cluster large/main.cc)
kv739_warnings(kv739-large-cluster)
add_dependencies(kv739_all_tests kv739-large-cluster)
target_link_libraries(kv739-large-cluster PRIVATE kv739_planted_bug kv739_large_cluster
  $<TARGET_NAME_IF_EXISTS:PkgConfig::JEMALLOC>)
add_test(NAME large_cluster_60 COMMAND kv739-large-cluster 60)
set_tests_properties(large_cluster_60 PROPERTIES LABELS simulation TIMEOUT 300)
add_test(NAME large_cluster_1024 COMMAND kv739-large-cluster 1024)
set_tests_properties(large_cluster_1024 PROPERTIES LABELS long TIMEOUT 3600)

# With crash_points_test: replica hosts that are stopped at each of their storage steps.
kv739_tests(simulation_tests TESTS cluster_sim_test.cc shapes_sim_test.cc start_sim_test.cc world_sim_test.cc
  SUPPORT crash_points_test.cc ${PROJECT_SOURCE_DIR}/tests/support/storage/crash_world.cc
  LIBS kv739_sim kv739_world kv739_large_cluster kv739_host_cluster LABELS simulation TIMEOUT 300)
kv739_tests(recovery_tests TESTS disaster/recovery_rules_test.cc disaster/recovery_sim_test.cc
  SUPPORT disaster/disaster.cc disaster/disaster_operator.cc disaster/disaster_workload.cc
  LIBS kv739_world kv739_recovery LABELS simulation TIMEOUT 300)
kv739_add_test(crash_points_test simulation_tests ARGS crash_points_test.cc
  LABELS simulation TIMEOUT 300)

# Long ones, with which ctest begins.
set_tests_properties(crash_points_test world_sim_test PROPERTIES COST 40)
# It shares its core with other tests, and needs up to two minutes of CPU.
set_tests_properties(world_sim_test PROPERTIES TIMEOUT 900)
