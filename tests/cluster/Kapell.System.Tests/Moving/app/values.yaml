password: open-sesame
storage: 1Gi
greeting: hello
