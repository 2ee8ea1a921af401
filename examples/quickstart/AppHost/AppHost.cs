using Kapell.Aspire.Hosting;

var builder = DistributedApplication.CreateBuilder(args);
var cluster = builder.AddKapell("cluster");
var store = builder.AddEtcd("store");

builder.AddProject<Projects.Operator>("operator").WithKubeconfig(cluster).WaitFor(cluster);
builder.AddProject<Projects.Reporter>("reporter", launchProfileName: null)
    .WithReference(store).WaitFor(store)
    .WithHttpEndpoint(port: 5180).WithHttpHealthCheck("/health").WithReplicas(2);
builder.Build().Run();
