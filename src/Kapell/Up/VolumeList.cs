using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Volumes;
using Kapell.Kubelet.LocalPath;
using Kapell.Machinery;

namespace Kapell.Cli.Up;

/// <summary>The table of <c>kapell volumes</c>.</summary>
internal sealed class VolumeList(ClusterLayout layout, KubeClient client, string server, TimeProvider time)
{
    private static readonly TimeSpan MeasureMax = TimeSpan.FromSeconds(15);

    public async Task PrintAsync(ReportFormat format, TextWriter output, CancellationToken stopping)
    {
        DateTimeOffset now = time.GetUtcNow();
        IEnumerable<PlacedCopy> own = CopyReports.Newest(new VolumeCopies(layout, time).List(), server);
        ClaimReport[] claims = await CopyReports.ListAsync(client, layout, server, own, stopping);
        Dictionary<string, long?> used = (await Task.WhenAll(claims.GroupBy(static claim => claim.Claim.Node)
            .Select(ofNode => MeasureAsync(ofNode, stopping)))).SelectMany(static sizes => sizes).ToDictionary();
        if (format.IsJson)
        {
            format.Print(output, claims, static _ => "", claim => JsonOf(claim, used[claim.Claim.Volume], now));
            await NameUncopiedAsync(Console.Error, stopping);
            return;
        }

        string[][] rows = [["CLAIM", "NODE", "USED", "CLAIMED", "PERIOD", "NEWEST COPY"],
            .. claims.Select(claim => RowOf(claim, used[claim.Claim.Volume], now))];
        int[] widths = [.. rows[0].Select((_, column) => rows.Max(row => row[column].Length))];
        foreach (string[] row in rows)
        {
            output.WriteLine(VisibleText.Line(string.Join("  ", row.Zip(widths, static (cell, width) => cell.PadRight(width))).TrimEnd()));
        }

        if (Array.Exists(claims, claim => claim.IsExposed(now)))
        {
            output.WriteLine("! has no recent copy on another machine or in a bucket\n"
                + $"  next: kapell up --backup-volumes, or the claim's annotation {CopyPeriod.Annotation}=1h. A claim on the only server "
                + "also needs kapell backup copy-to");
        }

        await NameUncopiedAsync(output, stopping);
    }

    private async Task NameUncopiedAsync(TextWriter output, CancellationToken stopping)
    {
        IEnumerable<ProblemException> lost = (await LocalClaims.ListLostAsync(client, stopping)).Select(UncopiedClaims.Describe);
        foreach (ProblemException uncopied in lost.Concat(await UncopiedClaims.FindIdlePeriodsAsync(client, stopping)))
        {
            output.WriteLine(ProblemException.Show(uncopied));
        }
    }

    private static string[] RowOf(ClaimReport claim, long? used, DateTimeOffset now)
    {
        string copies = string.Join(", ", claim.Copies
            .Select(copy => $"{SavedCopy.AgeOf(copy.Time, now)} old {(copy.Place == CopyReports.Bucket ? "in" : "on")} {copy.Place}")
            .DefaultIfEmpty(claim.Claim.IsProvisioned ? "none" : "none: not of local-path"));
        return [claim.Claim.Name, claim.Claim.Node + (VolumeHold.Of(claim.Volume) is null ? "" : " (held)"),
            used is null ? "?" : $"{used >> 20}Mi", claim.Volume.Spec.Get("capacity").Text("storage"), claim.Period?.Text ?? "-",
            copies + (claim.IsExposed(now) ? " !" : "")];
    }

    private static JsonObject JsonOf(ClaimReport claim, long? used, DateTimeOffset now) => new()
    {
        ["claim"] = claim.Claim.Name,
        ["volume"] = claim.Claim.Volume,
        ["node"] = claim.Claim.Node,
        ["held"] = VolumeHold.Of(claim.Volume) is not null,
        ["usedBytes"] = used,
        ["claimed"] = claim.Volume.Spec.Get("capacity").Text("storage"),
        ["period"] = claim.Period?.Text,
        ["exposed"] = claim.IsExposed(now),
        ["copies"] = new JsonArray([.. claim.Copies
            .Select(static copy => new JsonObject { ["place"] = copy.Place, ["time"] = KubeTime.Format(copy.Time) })]),
    };

    /// <summary>Measures one node's volumes in turn. A size is null if the node does not give it in time.</summary>
    private async Task<List<(string Volume, long? Bytes)>> MeasureAsync(IEnumerable<ClaimReport> claims, CancellationToken stopping)
    {
        List<(string, long?)> sizes = [];
        NodeVolumes nodes = new(client, layout, time);
        long began = time.GetTimestamp();
        foreach (ClaimReport claim in claims)
        {
            try
            {
                TimeSpan left = MeasureMax - time.GetElapsedTime(began);
                bool asks = claim.Claim.IsProvisioned && left > TimeSpan.Zero;
                sizes.Add((claim.Claim.Volume, asks ? (await nodes.MeasureAsync(claim.Claim, left, stopping)).Bytes : null));
            }
            catch (Exception e) when (Polling.IsTransient(e, stopping))
            {
                sizes.Add((claim.Claim.Volume, null));
            }
        }

        return sizes;
    }
}
