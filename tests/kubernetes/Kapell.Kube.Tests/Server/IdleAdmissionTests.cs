using Kapell.ApiServer.Admission.Extensions;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that the plugins for policies and webhooks add no work to a write while none is configured.</summary>
public sealed class IdleAdmissionTests
{
    [Fact]
    public void Without_policies_and_webhooks_their_plugins_are_skipped_without_allocating()
    {
        // The collaborators are null: a plugin that touched one would throw.
        ResourceDefinition pods = BuiltinResources.All.First(static d => d.Plural == "pods");
        ObjectMirror empty = new(pods, null!, new FakeTimeProvider());
        AdmissionConfigurations none = new(null, empty, empty);
        PolicySource source = new("policy", none, null!, null!, null!, null!);
        MutatingPolicies mutating = new(source, null!);
        IAdmission[] plugins =
        [
            mutating, mutating.Again, new PolicyAdmission(source, null!),
            new WebhookAdmission(none, none, null!, null!, null!, null!, null!),
        ];
        AdmissionRequest request = new()
        {
            Operation = AdmissionOperation.Create, Definition = pods, Namespace = "a", Name = "b", Object = [],
            User = UserInfo.AnonymousUser,
        };
        Predicate<IAdmission> handles = plugin => plugin.Handles(request);
        Assert.False(Array.Exists(plugins, handles));
        long before = GC.GetAllocatedBytesForCurrentThread();
        bool any = Array.Exists(plugins, handles);
        long allocated = GC.GetAllocatedBytesForCurrentThread() - before;
        Assert.Equal((false, 0), (any, allocated));
    }
}
