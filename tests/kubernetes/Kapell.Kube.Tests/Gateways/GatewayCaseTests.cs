using System.Text.RegularExpressions;
using Kapell.Traffic.Gateways;
using Xunit;

namespace Kapell.Kube.Tests.Gateways;

/// <summary>Runs the cases of <c>cases.txt</c> against one gateway, which starts before the definitions are installed.</summary>
public sealed class GatewayCaseTests(GatewayCaseTests.Runs runs) : IClassFixture<GatewayCaseTests.Runs>
{
    private static readonly (string Name, string Text)[] Cases = Read();

    public static TheoryData<string> Names => [.. Cases.Select(static c => c.Name)];

    [Theory]
    [MemberData(nameof(Names))]
    public async Task The_gateway_behaves_as_the_case_says(string name)
    {
        string? failure = await runs.ByName[name];
        Assert.True(failure is null, failure);
    }

    private static (string, string)[] Read()
    {
        using StreamReader file = new(typeof(GatewayCaseTests).Assembly.GetManifestResourceStream("gateway-cases.txt")!);
        return [.. Regex.Replace(file.ReadToEnd().ReplaceLineEndings("\n"), "(?m)^#.*\n", "").Split("\n== ").Skip(1)
            .Select(static c => c.Split('\n', 2)).Select(static c => (Name: c[0], "\n" + c[1]))
            .Where(static c => GatewayLab.Controller == GatewayPlan.Controller || !c.Name.StartsWith("own: ", StringComparison.Ordinal))];
    }

    /// <summary>Runs several cases at a time, because each mostly waits.</summary>
    public sealed class Runs : IAsyncLifetime
    {
        private readonly GatewayLab _lab = new();
        private readonly SemaphoreSlim _places = new(8);

        public Dictionary<string, Task<string?>> ByName { get; private set; } = [];

        public async ValueTask InitializeAsync()
        {
            Assert.InRange(2 * Cases.Length, 1, GatewayLab.PortCount);
            await _lab.StartAsync();
            await _lab.InstallAsync();
            ByName = Cases.Index().ToDictionary(static c => c.Item.Name, c => RunAsync(new GatewayCase(_lab, c.Index, c.Item.Text)));
        }

        public async ValueTask DisposeAsync()
        {
            await ((Task)Task.WhenAll(ByName.Values)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await _lab.DisposeAsync();
            _places.Dispose();
        }

        private async Task<string?> RunAsync(GatewayCase run)
        {
            await _places.WaitAsync(CancellationToken.None);
            try
            {
                return await run.RunAsync();
            }
            finally
            {
                _places.Release();
            }
        }
    }
}
