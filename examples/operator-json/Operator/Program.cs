using Kapell.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Operator;

using IHost host = Host.CreateApplicationBuilder(args).Build();
await host.StartAsync();
using KubeClient client = new(ClusterConfig.Find(), TimeProvider.System);
await new WebsiteOperator(client, TimeProvider.System, host.Services.GetRequiredService<ILoggerFactory>())
    .RunAsync(host.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping);
