# The consensus core: its parts alone, the rules of the paper, and stories.
set(parts quorum_test.cc configuration_test.cc progress_test.cc log_test.cc)
set(paper core_test.cc paper_election_test.cc paper_replication_test.cc paper_client_test.cc
  bad_messages_test.cc contradiction_test.cc disk_stall_test.cc fitness_test.cc membership_test.cc
  doubt_test.cc health_test.cc quiescence_test.cc snapshot_test.cc)
set(holding_back thrift_test.cc holding_back_test.cc)
kv739_tests(raft_tests PREFIX raft_
  TESTS lease_test.cc script_test.cc
  SUPPORT ${parts} ${paper} ${holding_back} ${PROJECT_SOURCE_DIR}/tests/support/raft/raft_script.cc
    ${PROJECT_SOURCE_DIR}/tests/support/raft/sim_disk.cc
  COVERS raft/
  LIBS kv739_raft_describe LABELS unit TIMEOUT 60)
kv739_add_test(raft_parts_test raft_tests ARGS ${parts} LABELS unit TIMEOUT 60)
kv739_add_test(raft_paper_test raft_tests ARGS ${paper} LABELS unit TIMEOUT 60)
kv739_add_test(raft_holding_back_test raft_tests ARGS ${holding_back} LABELS unit TIMEOUT 60)
