using System.Text.RegularExpressions;
using Kapell.Differential.Api;
using Kapell.Differential.Harness;

namespace Kapell.Differential.Languages;

public sealed class LanguageTests(Servers servers) : IClassFixture<Servers>
{
    [Theory]
    [InlineData("matching", 6)]
    [InlineData("rbac", 8)]
    [InlineData("limits", 10)]
    [InlineData("applies", 8)]
    [InlineData("ratcheting", 6)]
    [InlineData("patterns", 3)]
    [InlineData("columns", 3)]
    [InlineData("strings", 3)]
    public async Task Generated_requests_get_upstreams_answers(string language, int seeds)
    {
        Assert.SkipUnless(Seeds.Includes(language), "KAPELL_ONLY leaves it out");
        await servers.StartAsync();
        await using RenamingWebhook webhook = await RenamingWebhook.StartAsync();
        Grammar grammar = new(language);
        string Draw(string rule, int seed) =>
            grammar.Draw(rule, Seeds.RandomOf(language, seed)).Replace("CASE", $"{language}{seed}x").Replace("WEBHOOK", webhook.Client);

        ScriptRunner runner = new(servers, language, new Regex(Draw("shown", 0)));
        await runner.PlayAsync(Draw("setup", 0), 0);
        foreach (int seed in Seeds.Range(seeds))
        {
            await runner.PlayAsync(Draw("case", seed), seed);
        }

        await runner.PlayAsync(Draw("cleanup", 0), 0);
        runner.Finish();
    }
}
