using System.Text.RegularExpressions;
using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>Writes a numbered key every second on a lab's machine, and notes the acknowledged ones. It ends with the machine.</summary>
/// <param name="list">A command that prints the stored keys.</param>
internal sealed class NumberWriter(Shell machine, string name, string list)
{
    private const string Curl = "curl -sfm 9 --noproxy '*'";

    /// <summary>Writes ConfigMaps, through a proxy that saves a kubectl and a TLS handshake for each.</summary>
    public static Task<NumberWriter> OfKubernetesAsync(Shell machine, string name, string kubectl)
    {
        string create = $$"""
            {{Curl}} --unix-socket /tmp/{{name}}.sock localhost/api/v1/namespaces/default/configmaps \
              -H 'Content-Type: application/yaml' -d "metadata: {name: $key}"
            """;
        NumberWriter writer = new(machine, name, $"{kubectl} get configmaps -oname");
        return writer.StartAsync(create, $"{kubectl} proxy -u /tmp/{name}.sock &");
    }

    public static Task<NumberWriter> OfConsulAsync(Shell machine) =>
        new NumberWriter(machine, "consul", $"{Curl} '127.0.0.1:8500/v1/kv/?keys'").StartAsync($"{Curl} -XPUT 127.0.0.1:8500/v1/kv/$key");

    /// <summary>Waits for a further acknowledged write, and asserts that none so far is lost.</summary>
    public async Task GoesOnWithoutLossAsync()
    {
        int before = (await AcknowledgedAsync()).Length;
        string[] acknowledged = await Wait.ForAsync(
            AcknowledgedAsync, keys => keys.Length > before, within: 3 * Wait.Deadline, what: $"a further write of {name}");
        TestProcess.Outcome stored = await Wait.ForAsync(() => machine.TryAsync(list), static outcome => outcome.ExitCode == 0);
        Assert.Empty(acknowledged.Except(Regex.Matches(stored.Output, $@"{name}-\d+").Select(static key => key.Value)));
    }

    private async Task<NumberWriter> StartAsync(string write, string first = "")
    {
        string loop = $"{first} while sleep 1; do key={name}-$((n += 1)); {write} && echo $key >>/tmp/{name}.written; done";
        await machine.RunAsync($"touch /tmp/{name}.written; setsid -f sh -c \"$1\" >/dev/null 2>&1 </dev/null", loop);
        return this;
    }

    private async Task<string[]> AcknowledgedAsync() => (await machine.RunAsync($"cat /tmp/{name}.written")).Split('\n')[..^1];
}
