using Kapell.Etcd.Client;
using Kapell.Etcd.Extensions;

WebApplicationBuilder builder = WebApplication.CreateBuilder(args);
builder.Services.AddEtcdClient("store").AddHostedService<Reporter>();
builder.Services.AddHealthChecks().AddEtcd();

WebApplication app = builder.Build();
app.MapHealthChecks("/health");
app.MapGet("/", async (EtcdClient etcd) => (await etcd.GetAsync("report"))?.ValueText() + "\n");
app.Run();

sealed class Reporter(EtcdClient etcd, ILogger<Reporter> log) : EtcdLeaderService(etcd, "reporters", log)
{
    private readonly EtcdClient _etcd = etcd;

    protected override async Task LeadAsync(EtcdLock leadership, CancellationToken leading)
    {
        while (true)
        {
            // The store checks the leadership with the write, so a deposed leader cannot overwrite its successor's report.
            await _etcd.If(leadership.IsHeld()).Then(new EtcdKey("report").Put($"written by {Candidate}")).CommitAsync(leading);
            await Task.Delay(TimeSpan.FromSeconds(1), leading);
        }
    }
}
