# The kv739 command: what it prints, parses and returns.
set(bench_tests bench/bench_histogram_test.cc bench/bench_keys_test.cc bench/bench_loop_test.cc
  bench/bench_driver_test.cc bench/bench_report_test.cc bench/bench_arguments_test.cc)
kv739_tests(command_tests PREFIX command_
  TESTS text_test.cc line_test.cc arguments_test.cc help_test.cc member_test.cc status_test.cc survivors_test.cc
    backup_view_test.cc recover_test.cc zone_view_test.cc
    top_test.cc removal_test.cc candidates_test.cc move_test.cc group_test.cc cert_test.cc ${bench_tests}
    records_test.cc transfer_test.cc backup_arguments_test.cc large_cluster_test.cc
  SUPPORT fake_cluster.cc
  SECOND status_test.cc ${bench_tests}
  COVERS client/command/ client/admin/report/ kv/text/
  LIBS kv739_command kv739_api kv739_client_full kv739_fake_server LABELS command unit)
# With calls of a library that is none.
kv739_tests(command_data_tests PREFIX command_
  TESTS data_test.cc output_test.cc
  SUPPORT fake_cluster.cc fake_library.cc
  COVERS client/command/
  LIBS kv739_command 739kv LABELS command unit)
add_test(NAME command_install_test COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/install_test.sh
  ${PROJECT_BINARY_DIR} ${CMAKE_COMMAND})
set_tests_properties(command_install_test PROPERTIES TIMEOUT 120 LABELS command)
# The command reference matches the program's help.
add_test(NAME docs_cli_page COMMAND ${PROJECT_SOURCE_DIR}/cmake/cli_page.sh $<TARGET_FILE:kv739>
  --check ${PROJECT_SOURCE_DIR}/docs/guides/cli.md)
set_tests_properties(docs_cli_page PROPERTIES TIMEOUT 120 LABELS docs)
