using System.Text.RegularExpressions;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
public sealed class TemplateTests
{
    [Fact(Explicit = true)]
    public async Task The_templates_operator_runs_as_a_pod_and_is_rolled_back_as_the_page_says()
    {
        string page = File.ReadAllText(Checkout.PathOf("docs/sdk/deploying.md"));
        string[] Blocks(string type) =>
            [.. Regex.Matches(page, $"```{type}\n(.*?)```", RegexOptions.Singleline).Select(static m => m.Groups[1].Value)];
        await using Workstation station = await Workstation.StartAsync();
        string home = await station.RunAsync("pwd");
        string settings = $"""
            export NUGET_PACKAGES='{home}/nuget' NuGetAudit=false MSBUILDDISABLENODEREUSE=1 RunAnalyzers=false
            export ContainerBaseImage=localhost:5001/aspnet:11
            """;

        // The workstation has no network, so the restore runs outside. Its cache links to all packages but Kapell's own.
        string tested = await TestProcess.RunAsync(RunLimit.Shorten(Script.DefaultLimit), "bash", "-ec", $$"""
            cd '{{home}}'; mkdir nuget; packages='{{await PackagesAsync()}}'
            find "${NUGET_PACKAGES:-$HOME/.nuget/packages}/" -mindepth 1 -maxdepth 1 -type d ! -name 'kapell*' -exec ln -s -t nuget {} +
            dotnet() { [ "$1" != new ] || set -- "$@" --debug:custom-hive '{{home}}/templates'; command dotnet "$@"; }
            {{settings}}
            {{Blocks("sh")[0].Replace(" -n Shop", " --no-update-check -n Shop", StringComparison.Ordinal)}}
            """);
        Assert.Matches("Failed: +0, Passed: +3,", tested);

        string said = await station.RunAsync($"""
            {settings}
            kapell up --name dev --registry --registry-port 5001
            '{Checkout.PathOf("examples/hello/push-base-image")}' $ContainerBaseImage
            cd Shop
            {string.Concat(Blocks("sh")[1..])}
            """);
        string[] shown = string.Concat(Blocks("text")).Trim().Split('\n');
        Assert.Equal(shown, said.Split('\n').Where(line => shown.Contains(line)));
        string refusal = await station.RunAsync("sed s/nginx/nginx:latest/ Shop/website.yaml | kubectl apply -f -", exitCode: 1);
        Assert.Contains("must not have the tag latest", refusal, StringComparison.Ordinal);
    }

    /// <summary>Returns the folder in which <see cref="PackageTests"/> leaves its packages, and fills it if they are outdated.</summary>
    private static async Task<string> PackagesAsync()
    {
        string folder = Checkout.PathOf("artifacts/test-packages");
        string stamp = Path.Combine(folder, "commit");
        if (!File.Exists(stamp) || File.ReadAllText(stamp) != await TestProcess.RunAsync("git", "-C", Checkout.Root, "rev-parse", "HEAD"))
        {
            await TestProcess.RunAsync(RunLimit.Shorten(Script.DefaultLimit), Checkout.PathOf("package"), "libraries", folder);
        }

        return folder;
    }
}
