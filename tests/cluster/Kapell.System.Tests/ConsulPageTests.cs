using System.Text.Json.Nodes;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
[Collection(Lanes.MoreClusters)]
public sealed class ConsulPageTests
{
    private const string Markup = "<img src=x onerror='document.title=1'>&amp;?#%";

    private static readonly string Escaped = Uri.EscapeDataString(Markup);

    [Fact(Explicit = true)]
    public async Task An_operator_reads_and_edits_live_with_a_token_and_markup_stays_text()
    {
        await using BrowserTab tab = new();
        await using ConsulAgent agent = new();
        await agent.UntilReadyAsync();
        await agent.PutAsync("agent/service/register", $$$"""{"Name":"web","Tags":["{{{Markup}}}"],"Check":{"TTL":"1h"}}""");
        await tab.DoAsync($"open http://{agent.Address}/");
        await tab.UntilShownAsync("the token may not read them");
        await tab.DoAsync("get void (window.confirm = () => true)");
        foreach ((string secret, string shown) in new[] { ("wrong", "ACL not found"), (ConsulAgent.Root, "1 critical") })
        {
            await tab.ClickAsync("Login");
            await tab.TypeAsync("secret", secret);
            await tab.ClickAsync("Use");
            await tab.UntilShownAsync(shown);
        }

        await FollowChecksAsync(agent, tab);
        await EditKeyAsync(agent, tab);
        await EndLockAsync(agent, tab);
        await EditIntentionAsync(agent, tab);
        await FindServiceOnFailedNodeAsync(agent, tab);
        await GrantAccessAsync(agent, tab);
    }

    private static async Task FindServiceOnFailedNodeAsync(ConsulAgent agent, BrowserTab tab)
    {
        await tab.ClickAsync("Services");
        await tab.UntilShownAsync("dc1");
        await tab.TypeAsync("search", "BLUE");
        await tab.UntilShownAsync("Nothing matches");
        await agent.PutAsync("catalog/register", """
            {"Node":"gone","Address":"127.0.0.6","Service":{"Service":"shop","Tags":["blue"]},
             "Checks":[{"Name":"http","ServiceID":"shop","Status":"passing"},{"Name":"alive","Status":"critical"}]}
            """);
        await tab.UntilAsync("document.querySelector('tbody').textContent === 'shopblue 1 critical '");
    }

    private static async Task GrantAccessAsync(ConsulAgent agent, BrowserTab tab)
    {
        await tab.ClickAsync("Policies");
        await tab.TypeAsync("Name", "readers");
        await tab.ClickAsync("Create");
        await tab.ClickAsync("readers");
        await tab.UntilShownAsync("Save");
        await tab.TypeAsync("Rules", "operator = \"read\"");
        await tab.ClickAsync("Save");
        await tab.UntilShownAsync("New policy");
        Assert.Contains("operator", await agent.GetAsync("acl/policy/name/readers"));

        await tab.ClickAsync("Tokens");
        await tab.TypeAsync("Policies", "readers");
        await tab.TypeAsync("Description", Markup);
        await tab.ClickAsync("Create");
        await ShowsAsTextAsync(tab, Markup);
        JsonNode listed = JsonNode.Parse(await agent.GetAsync("acl/tokens"))!.AsArray().Single(t => (string?)t!["Description"] == Markup)!;
        await tab.ClickAsync($"{listed["AccessorID"]}");
        await tab.ClickAsync("Show secret");
        await tab.UntilShownAsync($"{JsonNode.Parse(await agent.GetAsync($"acl/token/{listed["AccessorID"]}"))!["SecretID"]}");
        await tab.ClickAsync("Delete");
        await tab.UntilShownAsync("Names of policies");
        Assert.DoesNotContain("readers", await agent.GetAsync("acl/tokens"));
    }

    private static async Task ShowsAsTextAsync(BrowserTab tab, string text)
    {
        await tab.UntilShownAsync(text);
        Assert.Equal("0", await tab.DoAsync("get document.images.length"));
        Assert.Equal("none", await tab.DoAsync("unnamed"));
    }

    private static async Task FollowChecksAsync(ConsulAgent agent, BrowserTab tab)
    {
        await ShowsAsTextAsync(tab, Markup);
        await tab.ClickAsync("web");
        await tab.UntilShownAsync("critical Service 'web' check");
        await agent.PutAsync($"agent/check/warn/service:web?note=slow{Escaped}");
        await ShowsAsTextAsync(tab, "slow" + Markup);
        await tab.ClickAsync("Nodes");
        await tab.UntilShownAsync("1 warning");
        await tab.ClickAsync("one");
        await ShowsAsTextAsync(tab, "slow" + Markup);
    }

    private static async Task EditKeyAsync(ConsulAgent agent, BrowserTab tab)
    {
        string key = "kv/app/" + Escaped;
        await tab.ClickAsync("Keys");
        await agent.PutAsync($"{key}?flags={ulong.MaxValue}", "</textarea>" + Markup);
        await tab.ClickAsync("app/");
        await tab.ClickAsync(Markup);
        await tab.UntilAsync("document.querySelector('textarea').value.startsWith('</textarea><img')");
        await ShowsAsTextAsync(tab, "app/" + Markup);
        await tab.TypeAsync("value", "Zürich\n");
        await tab.ClickAsync("Save");
        await Wait.ForAsync(() => agent.GetAsync(key + "?raw"), static value => value == "Zürich\n");
        JsonNode saved = JsonNode.Parse(await agent.GetAsync(key))![0]!;
        Assert.Equal(ulong.MaxValue, (ulong)saved["Flags"]!);
        await tab.UntilShownAsync($"Saved at index {saved["ModifyIndex"]}.");

        await tab.TypeAsync("value", "mine");
        await agent.PutAsync(key, "theirs");
        await tab.UntilShownAsync("has changed meanwhile");
        await tab.ClickAsync("Save");
        await tab.UntilShownAsync("Nothing was written");
        Assert.Equal("mine", await tab.DoAsync("get document.querySelector('textarea').value"));
        Assert.Equal("theirs", await agent.GetAsync(key + "?raw"));

        await tab.ClickAsync("app");
        await tab.TypeAsync("key", "new");
        await tab.ClickAsync("Create");
        await tab.ClickAsync("Save");
        await tab.ClickAsync("Delete");
        await tab.UntilShownAsync("New key");
        Assert.Equal("", await agent.GetAsync("kv/app/new"));
    }

    private static async Task EndLockAsync(ConsulAgent agent, BrowserTab tab)
    {
        await tab.ClickAsync("Locks");
        await tab.UntilShownAsync("There are none");
        JsonNode session = JsonNode.Parse(await agent.PutAsync("session/create"))!;
        await agent.PutAsync($"kv/{Escaped}?acquire={session["ID"]}");
        await ShowsAsTextAsync(tab, Markup);
        Assert.Equal("[]\n", await agent.FetchAsync($"http://{agent.Address}/v1/internal/ui/locks"));
        await tab.ClickAsync("End session");
        await tab.UntilShownAsync("There are none");
    }

    private static async Task EditIntentionAsync(ConsulAgent agent, BrowserTab tab)
    {
        await tab.ClickAsync("Intentions");
        await tab.TypeAsync("SourceName", "web");
        await tab.TypeAsync("DestinationName", "db");
        await tab.ClickAsync("Create");
        await tab.UntilShownAsync("Delete");
        Assert.Equal("Allowed\n", await agent.RunAsync(Programs.Kapell, "consul", "intention", "check", "web", "db"));
        await tab.ClickAsync("Delete");
        await tab.UntilShownAsync("There are none");
    }
}
