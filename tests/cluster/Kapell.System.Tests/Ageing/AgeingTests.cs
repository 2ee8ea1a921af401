using System.Text.Json;
using Kapell.Client;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Ageing;

/// <summary>Replaces applications under ever new names, for <c>KAPELL_AGEING_MINUTES</c> (60). A slow machine takes longer.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
public sealed class AgeingTests
{
    private const int LiveGenerations = 2;
    private const int GenerationsPerMinute = 3;
    private const int SamplesMax = 60;

    // A restart would hide a leak.
    private const string Processes = "pgrep -x 'kapell|containerd'";

    [Fact(Explicit = true)]
    public async Task Nothing_grows_with_the_past()
    {
        int generations = GenerationsPerMinute * int.Parse(Environment.GetEnvironmentVariable("KAPELL_AGEING_MINUTES") ?? "60");
        int generationsPerSample = Math.Max(1, generations / SamplesMax);
        await using MachineLab lab = new();

        // By default events live for an hour, so their number would rise throughout the run.
        await lab.StartAsync(Programs.ImagesFolder, $"{Gauges.Flags} --apiserver-arg event-ttl=2m");
        using KubeClient client = await ClusterApi.ConnectAsync(lab);
        Shell machine = lab.On("server");
        for (int number = 0; number < LiveGenerations; number++)
        {
            await new Generation(client, number).CreateAsync(machine);
        }

        string file = Checkout.PathOf($"artifacts/test-results/ageing-{lab.Name}.jsonl");
        string processes = await machine.RunAsync(Processes);
        List<Dictionary<string, long>> samples = [];
        using PeriodicTimer pace = new(TimeSpan.FromMinutes(1) / GenerationsPerMinute);
        for (int number = 0; number < generations; number++)
        {
            await new Generation(client, number + LiveGenerations).CreateAsync(machine);
            await new Generation(client, number).DeleteAsync();
            await pace.WaitForNextTickAsync(TestContext.Current.CancellationToken);
            if (number % generationsPerSample == 0)
            {
                samples.Add(await Gauges.SampleAsync(machine));
                var line = new { time = TimeProvider.System.GetUtcNow(), generation = number, gauges = samples[^1] };
                File.AppendAllLines(file, [JsonSerializer.Serialize(line)]);
            }
        }

        string[] grown = [.. Growth.Find(samples)];
        Assert.True(grown.Length == 0, $"{string.Join('\n', grown)}\nThe samples are in {file}");
        Assert.Equal(processes, await machine.RunAsync(Processes));
    }
}
