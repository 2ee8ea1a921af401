using Kapell.Client.Models;
using Microsoft.Extensions.Hosting;
using Operator;

HostApplicationBuilder builder = Host.CreateApplicationBuilder(args);
builder.Services.AddKubeController<Website, WebsiteReconciler>()
    .ConfigureKubeOperator(options => options.InstallDefinitions = options.LeaderElection = true);
await builder.Build().RunAsync();
