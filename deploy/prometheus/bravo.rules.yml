# Recording rules for Prometheus. Counters are summed over the nodes, since each counts what it led.
# The Helm chart has a copy of this file.
groups:
  - name: bravo
    rules:
      # The share of workflows from a template that succeeded, of those that succeeded or failed.
      - record: template_generation_success_rate
        expr: >
          sum by (template_type, language, framework) (rate(template_generation_successes_total[5m]))
          / sum by (template_type, language, framework) (rate(template_generation_attempts_total[5m]))
      # Jobs that wait for agents of a type.
      - record: job_agent_type:agent_task_queue_size:sum
        expr: sum by (job, agent_type) (agent_task_queue_size{agent_id=""})
      # Jobs that are done in a second.
      - record: job_queue:bravo_jobs_acked:rate5m
        expr: sum by (job, queue) (rate(bravo_jobs_acked_total[5m]))
      # 19 of 20 jobs wait no longer for a worker.
      - record: job_queue:bravo_job_start_delay_seconds:p95_5m
        expr: histogram_quantile(0.95, sum by (job, queue, le) (rate(bravo_job_start_delay_seconds_bucket[5m])))
      # The share of requests that are answered within 2 s. Calls that may wait on purpose are left out, and those of
      # monitoring. Prometheus 3 writes the bound as 2.0.
      - record: job:api_requests_within_2s:ratio_rate5m
        expr: >
          sum by (job) (rate(api_request_duration_seconds_bucket{le=~"2|2.0",
            endpoint!~".*/[lL]ease|/api/v1/(jobs|workflows)/.id.|/mcp|/health|/ready|/metrics"}[5m]))
          / sum by (job) (rate(api_request_duration_seconds_count{
            endpoint!~".*/[lL]ease|/api/v1/(jobs|workflows)/.id.|/mcp|/health|/ready|/metrics"}[5m]))
