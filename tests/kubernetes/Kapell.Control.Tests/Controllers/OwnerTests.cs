using Kapell.Control.Tests.Bench;
using Kapell.Controllers.GarbageCollection;
using Kapell.Controllers.Namespaces;
using Kapell.Controllers.Running;
using Kapell.Controllers.ServiceAccounts;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Tests the controllers that populate and delete namespaces, and the garbage collector.</summary>
public sealed class OwnerTests
{
    [Theory]
    [Troubles]
    public void Garbage_collection(Trouble trouble) => Story.Tell(trouble, "configmaps", [GarbageCollector.Create], static story => story
        .Then("owners with dependents", static c =>
        {
            foreach (string owner in (string[])["background", "foreground", "orphaned", "shared"])
            {
                string uid = c.Create($"{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {owner}}}}}").Uid;
                c.Create(Dependent(owner + "-1", true, (owner, uid)));
                c.Create(Dependent(owner + "-2", false, (owner, uid)));
            }

            c.Create(Dependent("of-two", true, ("shared", c.Get("configmaps/shared").Uid),
                ("background", c.Get("configmaps/background").Uid)));
            c.Create(Dependent("of-nobody", false, ("never", "00000000-0000-0000-0000-000000000001")));
        })
        .Then("each owner is deleted in its way", static c =>
        {
            c.Delete("configmaps/background", "{propagationPolicy: Background}");
            c.Delete("configmaps/foreground", "{propagationPolicy: Foreground}");
            c.Delete("configmaps/orphaned", "{propagationPolicy: Orphan}");
        })
        .Then("a dependent with a finalizer holds its owner", static c =>
        {
            c.Change("configmaps/shared-1", "{metadata: {finalizers: [example.com/wait]}}");
            c.Delete("configmaps/shared", "{propagationPolicy: Foreground}");
        })
        .Then("until it goes", static c => c.Change("configmaps/shared-1", "{metadata: {finalizers: null}}")));

    [Theory]
    [Troubles]
    public void Namespaces(Trouble trouble) => Story.Tell(trouble, "namespaces serviceaccounts configmaps secrets pods",
        [NamespaceController.Create, DefaultServiceAccountController.Create, RootCaPublisher.Create], static story => story
        .Then("a new namespace", static c => c.Create("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}"))
        .Then("somebody changes what it was given", static c =>
        {
            c.Delete("serviceaccounts/shop/default");
            c.Change("configmaps/shop/kube-root-ca.crt", "{data: {ca.crt: other}}");
        })
        .Then("it has a pod and a secret with a finalizer, and is deleted", static c =>
        {
            c.Create("{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: shop}, spec: {containers: [{name: a, image: a}]}}");
            c.RunPods("shop");
            c.Create("{apiVersion: v1, kind: Secret, metadata: {name: key, namespace: shop, finalizers: [example.com/wait]}}");
            c.Delete("namespaces/shop");
        })
        .Then("its pod has ended", static c => c.RunPods("shop"))
        .Then("the finalizer goes", static c => c.Change("secrets/shop/key", "{metadata: {finalizers: null}}")),
        new ControllerOptions { RootCa = "authority" });

    private static string Dependent(string name, bool blocks, params (string Name, string Uid)[] owners) =>
        $"{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, ownerReferences: "
            + $"[{string.Join(", ", owners.Select(o => $"{{apiVersion: v1, kind: ConfigMap, name: {o.Name}, uid: {o.Uid}, "
                + $"blockOwnerDeletion: {(blocks ? "true" : "false")}}}"))}]}}}}";
}
