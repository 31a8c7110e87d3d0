# For `promtool test rules`: what each recording rule records. Series have a value a minute.
rule_files: [../prometheus/bravo.rules.yml]
evaluation_interval: 1m
tests:
  - name: nodes are summed, and what agents hold does not wait
    interval: 1m
    input_series:
      - { series: 'template_generation_attempts_total{instance="a",template_type="crud"}', values: 0+180x10 }
      - { series: 'template_generation_attempts_total{instance="b",template_type="crud"}', values: 0+60x10 }
      - { series: 'template_generation_successes_total{instance="a",template_type="crud"}', values: 0+180x10 }
      - { series: 'agent_task_queue_size{instance="a",agent_type="mailer",queue="mail"}', values: 3x10 }
      - { series: 'agent_task_queue_size{instance="b",agent_type="mailer",queue="mail"}', values: 4x10 }
      - { series: 'agent_task_queue_size{instance="b",agent_type="mailer",agent_id="m-1"}', values: 9x10 }
      - { series: 'bravo_jobs_acked_total{instance="a",queue="mail"}', values: 0+60x10 }
      - { series: 'bravo_jobs_acked_total{instance="b",queue="mail"}', values: 0+120x10 }
      - { series: 'bravo_job_start_delay_seconds_bucket{queue="mail",le="5"}', values: 0+1140x10 }
      - { series: 'bravo_job_start_delay_seconds_bucket{queue="mail",le="10"}', values: 0+1200x10 }
      - { series: 'bravo_job_start_delay_seconds_bucket{queue="mail",le="+Inf"}', values: 0+1200x10 }
    promql_expr_test:
      - expr: template_generation_success_rate
        eval_time: 10m
        exp_samples: [{ labels: 'template_generation_success_rate{template_type="crud"}', value: 0.75 }]
      - expr: job_agent_type:agent_task_queue_size:sum
        eval_time: 10m
        exp_samples: [{ labels: 'job_agent_type:agent_task_queue_size:sum{agent_type="mailer"}', value: 7 }]
      - expr: job_queue:bravo_jobs_acked:rate5m
        eval_time: 10m
        exp_samples: [{ labels: 'job_queue:bravo_jobs_acked:rate5m{queue="mail"}', value: 3 }]
      - expr: job_queue:bravo_job_start_delay_seconds:p95_5m
        eval_time: 10m
        exp_samples: [{ labels: 'job_queue:bravo_job_start_delay_seconds:p95_5m{queue="mail"}', value: 5 }]

  - name: a call that waits on purpose is not slow
    interval: 1m
    input_series:
      - { series: 'api_request_duration_seconds_bucket{endpoint="/api/v1/jobs",le="2"}', values: 0+180x10 }
      - { series: 'api_request_duration_seconds_bucket{endpoint="/api/v1/jobs",le="2.5"}', values: 0+240x10 }
      - { series: 'api_request_duration_seconds_count{endpoint="/api/v1/jobs"}', values: 0+240x10 }
      - { series: 'api_request_duration_seconds_count{endpoint="/api/v1/jobs/{id}"}', values: 0+60x10 }
      - { series: 'api_request_duration_seconds_count{endpoint="/api/v1/queues/{queue}/lease"}', values: 0+60x10 }
      - { series: 'api_request_duration_seconds_count{endpoint="/bravo.v1.Jobs/Lease"}', values: 0+60x10 }
    promql_expr_test:
      - expr: job:api_requests_within_2s:ratio_rate5m
        eval_time: 10m
        exp_samples: [{ labels: "job:api_requests_within_2s:ratio_rate5m", value: 0.75 }]
