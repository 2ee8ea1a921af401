using System.Net;
using System.Net.Sockets;
using Kapell.Consul.Api;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Settings;

/// <summary>A service with its checks, or one check, for an agent to keep.</summary>
/// <param name="Token">The ACL token with which the agent writes it to the catalog.</param>
internal sealed record Registration(Service? Service, CheckDefinition[] Checks, string Token) : Confidential
{
    public static Registration OfCheck(Fields fields) => new(null, [CheckDefinition.Of(fields)], fields.Text("Token"));

    /// <exception cref="ConsulException">The definition is invalid.</exception>
    public static Registration OfService(Fields fields)
    {
        Service service = CatalogInput.ServiceOf(fields, "Name");
        if (service.Name.Length == 0 || service.ID == MemberTable.ServerService)
        {
            throw ConsulException.BadRequest(
                service.Name.Length == 0 ? "Missing service name" : "The service ID \"consul\" is the servers' own");
        }

        if (IPAddress.TryParse(service.Address, out IPAddress? address) && address.ToString() == service.Address)
        {
            string family = address.AddressFamily == AddressFamily.InterNetwork ? "_ipv4" : "_ipv6";
            Dictionary<string, ServiceAddress> tagged = new(service.TaggedAddresses ?? []);
            Array.ForEach(["lan", "wan"], name => tagged.TryAdd(name + family, new ServiceAddress(service.Address, service.Port)));
            service = service with { TaggedAddresses = tagged };
        }

        Fields[] checks = [.. fields.Blocks("Check").Concat(fields.Blocks("Checks")).Where(static check => !check.IsBlank)];
        return new Registration(service, [.. checks.Select((check, i) =>
            CheckDefinition.Of(check, $"service:{service.ID}{(checks.Length > 1 ? $":{i + 1}" : "")}", $"Service '{service.Name}' check")
                with { ServiceID = service.ID })], fields.Text("Token"));
    }
}
