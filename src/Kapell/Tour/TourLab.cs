using Kapell.Lab;
using Kapell.Lab.Facts;
using Kapell.Lab.Keeper;

namespace Kapell.Cli.Tour;

/// <summary>The tour's lab, which is created when a chapter needs it and healed between chapters.</summary>
internal sealed class TourLab(Stage stage, string name)
{
    private Scene? _scene; // the kind of the running lab

    public async Task PrepareAsync(Scene scene)
    {
        LabFacts? facts = null;
        try
        {
            facts = await stage.FactsAsync();
        }
        catch (LabException)
        {
            // The lab does not exist yet.
        }

        if (facts is not null && _scene == scene)
        {
            await MendAsync(facts);
            return;
        }

        await new KeeperClient(name).DownAsync(stage.Time, stage.Stopping);
        _scene = scene;
        Ran up = await stage.RunAsync("kapell lab up " + scene switch
        {
            Scene.Store => "--members 5", Scene.Cluster => "--servers 3 --nodes 1", _ => "--nodes 1",
        });
        if (!up.IsGood)
        {
            throw new TourException(up.Output.Trim());
        }
    }

    /// <summary>Silently heals the last chapter's faults and restarts its killed machines.</summary>
    private async Task MendAsync(LabFacts facts)
    {
        if (facts.Faults.Any(static f => f.Kind != "kill"))
        {
            await stage.RunQuietlyAsync("kapell lab heal");
        }

        foreach (MachineFacts machine in facts.Machines.Where(static m => m.State is "killed" or "ended"))
        {
            await stage.RunQuietlyAsync("kapell lab start " + machine.Name);
        }

        await stage.UntilAsync("lab",
            async () => (await stage.FactsAsync()).Store is { } store && store.MayFail == store.Members - store.Quorum);
    }
}
