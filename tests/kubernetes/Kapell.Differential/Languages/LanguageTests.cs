using System.Text.RegularExpressions;
using Kapell.Differential.Api;
using Kapell.Differential.Harness;

namespace Kapell.Differential.Languages;

public sealed class LanguageTests(Servers servers) : IClassFixture<Servers>
{
    [Theory]
    [InlineData("matching", 10)]
    [InlineData("rbac", 15)]
    [InlineData("limits", 15)]
    [InlineData("applies", 15)]
    [InlineData("ratcheting", 10)]
    [InlineData("patterns", 5)]
    [InlineData("columns", 5)]
    [InlineData("strings", 5)]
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
