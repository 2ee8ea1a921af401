using Kapell.Consul.Api;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Agents;

/// <summary>
/// Takes over the registrations that Consul's agent has saved in the folders <c>services</c> and <c>checks</c>, which stay unchanged.
/// Consul's API does not show how a check is defined, so <c>migrate</c> cannot copy them.
/// </summary>
internal static class ConsulRegistrations
{
    /// <summary>Acts only at the first start on a data folder: later, the files would bring back what has been deregistered.</summary>
    public static void Import(string dataFolder, LocalState local, ILogger log)
    {
        string[] services = FilesOf(dataFolder, "services"), checks = FilesOf(dataFolder, "checks");
        if (services.Length + checks.Length > 0 && !local.IsNew)
        {
            Log.Warning(log, $"Consul's services and checks in {dataFolder} are read only at the first start. If they came later, "
                + "register them again and repeat any consul maint. Then remove those two folders");
            return;
        }

        foreach ((int position, string file) in services.Concat(checks).Index())
        {
            try
            {
                Fields saved = Fields.OfBody(File.ReadAllBytes(file));
                Registration registration = position < services.Length ? ServiceOf(saved) : CheckOf(saved, file, log);

                // As in Consul, the configuration wins.
                if (local.Service(registration.Service?.ID ?? "") is null && registration.Checks.All(c => local.Check(c.ID) is null))
                {
                    local.Register(registration, replacesChecks: false, static () => { });
                }
            }
            catch (Exception e) when (e is FormatException or ConsulException or IOException or UnauthorizedAccessException)
            {
                Log.Warning(log, $"Consul's registration in {file} is not taken over: {e.Message}; register it again");
            }
        }
    }

    private static string[] FilesOf(string dataFolder, string kind)
    {
        string folder = Path.Combine(dataFolder, kind);
        return Directory.Exists(folder) ? [.. Directory.EnumerateFiles(folder).Where(static file => !Path.HasExtension(file))] : [];
    }

    private static Registration ServiceOf(Fields saved)
    {
        Service service = CatalogInput.ServiceOf(saved.Block("Service"));
        ConsulException.ThrowIf(service.Name.Length == 0, "it has no service");
        bool isSidecar = service.ID == service.Proxy?.DestinationServiceID + ServiceProxy.SidecarSuffix;
        return new Registration(service, [], saved.Text("Token")) { IsSidecar = isSidecar };
    }

    private static Registration CheckOf(Fields saved, string file, ILogger log)
    {
        Fields check = saved.Block("Check");

        // A check without a definition stays critical. Maintenance is one, and so is a kind that Kapell lacks.
        CheckDefinition known = new(check.Text("CheckID"), check.Text("Name"), check.Text("Notes"), check.Text("ServiceID"), "maintenance");
        ConsulException.ThrowIf(known.ID.Length == 0, "it has no check");
        try
        {
            if (saved.Has("ChkType"))
            {
                known = CheckDefinition.Of(saved.Block("ChkType"), known.ID, known.Name) with { ServiceID = known.ServiceID };
            }
        }
        catch (Exception e) when (e is FormatException or ConsulException)
        {
            Log.Warning(log, $"Consul's check {known.ID} in {file} cannot run, and stays critical: {e.Message}");
        }

        return new Registration(null, [known], saved.Text("Token"));
    }
}
